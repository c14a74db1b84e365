// Package signed is a CometBFT application that checks the Ed25519 signature of every transaction, as cheaply as
// CometBFT and its own signature library allow.
package signed

import (
	"encoding/binary"
	"fmt"

	"github.com/oasisprotocol/curve25519-voi/primitives/ed25519"
)

// A transaction consists of the sender's key, a signature over the remaining bytes, and a number that makes it unique.
const (
	keyEnd       = ed25519.PublicKeySize
	signatureEnd = keyEnd + ed25519.SignatureSize
	numberEnd    = signatureEnd + 16
	// SizeMin is the minimum transaction size in bytes.
	SizeMin = numberEnd
)

// The domain separator makes these signatures invalid in any other context.
const domain = "bizra peer bench v1"

// Sign creates a transaction of size bytes that is unique for each run and index.
func Sign(key ed25519.PrivateKey, run, index uint64, size int) ([]byte, error) {
	if size < SizeMin {
		return nil, fmt.Errorf("a signed transaction must have at least %d bytes; got %d", SizeMin, size)
	}
	transaction := make([]byte, size)
	copy(transaction, key[ed25519.PrivateKeySize-ed25519.PublicKeySize:])
	binary.BigEndian.PutUint64(transaction[signatureEnd:], run)
	binary.BigEndian.PutUint64(transaction[signatureEnd+8:], index)
	copy(transaction[keyEnd:signatureEnd], ed25519.Sign(key, message(transaction)))
	return transaction, nil
}

func message(transaction []byte) []byte {
	return append([]byte(domain), transaction[signatureEnd:]...)
}
