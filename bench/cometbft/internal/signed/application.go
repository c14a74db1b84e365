package signed

import (
	"context"
	"encoding/binary"

	abci "github.com/cometbft/cometbft/abci/types"
)

// The stage at which signatures are first checked.
const (
	// AtAdmission checks each transaction when it enters a node's mempool, one at a time as ABCI delivers them. In a
	// block, it checks only the transactions that the mempool has not seen. Real applications work this way.
	AtAdmission = "signed"
	// InBlocks admits everything to the mempool and checks whole blocks. This costs less CPU per signature, but lets
	// forged transactions fill the mempools. It exists to measure the benefit of the cheaper check.
	InBlocks = "signed_in_blocks"
)

const (
	codeOK           = abci.CodeTypeOK
	codeBadSignature = 1
)

// Application counts transactions with a valid signature. Its state is in memory and is lost when the process exits, as
// with CometBFT's own in-memory kvstore.
type Application struct {
	abci.BaseApplication

	place   string
	checker *checker

	height, transactions int64
}

// NewApplication creates an application that checks signatures at the given stage: AtAdmission or InBlocks.
func NewApplication(place string) *Application {
	return &Application{place: place, checker: newChecker()}
}

// Info returns the application's current state.
func (a *Application) Info(context.Context, *abci.RequestInfo) (*abci.ResponseInfo, error) {
	return &abci.ResponseInfo{LastBlockHeight: a.height, LastBlockAppHash: a.hash()}, nil
}

// InitChain initializes a chain.
func (a *Application) InitChain(context.Context, *abci.RequestInitChain) (*abci.ResponseInitChain, error) {
	return &abci.ResponseInitChain{AppHash: a.hash()}, nil
}

// CheckTx admits a transaction to the mempool.
func (a *Application) CheckTx(_ context.Context, request *abci.RequestCheckTx) (*abci.ResponseCheckTx, error) {
	good := len(request.Tx) >= SizeMin
	if a.place == AtAdmission {
		good = a.checker.one(request.Tx)
	}
	if !good {
		return &abci.ResponseCheckTx{Code: codeBadSignature, Log: "bad signature"}, nil
	}
	return &abci.ResponseCheckTx{Code: codeOK, GasWanted: 1}, nil
}

// PrepareProposal omits invalid transactions from this node's block.
func (a *Application) PrepareProposal(
	_ context.Context, request *abci.RequestPrepareProposal,
) (*abci.ResponsePrepareProposal, error) {
	good := a.checker.all(request.Txs)
	transactions := make([][]byte, 0, len(request.Txs))
	for index, transaction := range request.Txs {
		if good[index] {
			transactions = append(transactions, transaction)
		}
	}
	return &abci.ResponsePrepareProposal{Txs: transactions}, nil
}

// ProcessProposal rejects another node's block if any signature in it is invalid.
func (a *Application) ProcessProposal(
	_ context.Context, request *abci.RequestProcessProposal,
) (*abci.ResponseProcessProposal, error) {
	status := abci.ResponseProcessProposal_ACCEPT
	for _, good := range a.checker.all(request.Txs) {
		if !good {
			status = abci.ResponseProcessProposal_REJECT
		}
	}
	return &abci.ResponseProcessProposal{Status: status}, nil
}

// FinalizeBlock executes a block. It checks signatures only if this node never saw the proposal, for example while
// catching up.
func (a *Application) FinalizeBlock(
	_ context.Context, request *abci.RequestFinalizeBlock,
) (*abci.ResponseFinalizeBlock, error) {
	results := make([]*abci.ExecTxResult, len(request.Txs))
	for index, good := range a.checker.all(request.Txs) {
		results[index] = &abci.ExecTxResult{Code: codeOK}
		if !good {
			results[index].Code = codeBadSignature
			continue
		}
		a.transactions++
	}
	a.checker.forget(request.Txs)
	a.height = request.Height
	return &abci.ResponseFinalizeBlock{TxResults: results, AppHash: a.hash()}, nil
}

// As in kvstore, this is the number of transactions.
func (a *Application) hash() []byte {
	return binary.BigEndian.AppendUint64(nil, uint64(a.transactions))
}
