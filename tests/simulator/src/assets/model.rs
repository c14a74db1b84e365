//! The oracle's model of the traders' accounts, keys, assets and holdings. It shares decoded transactions and the names
//! of outcomes with the ledger, but no rules. Amounts have 128 bits, so nothing overflows, and a transaction is rolled
//! back by restoring a copy of the whole model. No run reaches the account limit, so the model omits it.

use std::collections::{BTreeMap, BTreeSet};

use bizra_ledger::{Failure, Skip};
use bizra_simplex::Version;
use bizra_simplex::types::Digest;
use bizra_transaction::{
    Address, AnyAction, AnyTransaction, AssetDefinition, AssetId, Instruction, Operation, PartyAction, Roles,
};

/// What happens to an ordered transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The charge for new entries, and the assets that it created.
    Applied(u128, Vec<AssetId>),
    /// The reason, and the failing action of an atomic transaction.
    Failed(Failure, Option<u8>),
    Skipped(Skip),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Account {
    pub(super) coins: u128,
    pub(super) nonce: u64,
    /// The threshold and the keys, once the account has set any.
    pub(super) keys: Option<(usize, Vec<Address>)>,
    /// The keys that the account had earlier and no longer has.
    pub(super) revoked: BTreeSet<Address>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Holding {
    pub(super) units: u128,
    pub(super) allowed: bool,
    pub(super) frozen: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Asset {
    pub(super) issuer: Address,
    pub(super) definition: AssetDefinition,
    pub(super) paused: bool,
    minted: u128,
    burned: u128,
    pub(super) holdings: BTreeMap<Address, Holding>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    pub(super) genesis_hash: Digest,
    pub(super) minimum_fee: u64,
    /// Every trader's account. Traders pay only each other, and no other account pays them.
    pub(super) accounts: BTreeMap<Address, Account>,
    pub(super) assets: BTreeMap<AssetId, Asset>,
    /// How often a payment has emptied an account that stays in the state.
    pub(super) emptied: u64,
    /// The parts of the current transaction's fee that can still pay for an emptied account: one that is paid, and one
    /// that its cap allows (A9).
    pub(super) spare_fee: u64,
    pub(super) spare_cap: u64,
}

fn fail_if(is_broken: bool, failure: Failure) -> Result<(), Failure> {
    if is_broken { Err(failure) } else { Ok(()) }
}

impl Asset {
    pub(super) fn supply(&self) -> u128 {
        self.minted - self.burned
    }

    pub(super) fn holding(&self, holder: Address) -> Holding {
        self.holdings.get(&holder).copied().unwrap_or_default()
    }

    fn admits(&self, holder: Address) -> Result<(), Failure> {
        fail_if(self.holding(holder).frozen, Failure::HolderFrozen)?;
        fail_if(self.definition.powers.allowlist && !self.holding(holder).allowed, Failure::HolderNotAllowed)
    }

    /// A holding exists from the first time that it is not empty.
    fn store(&mut self, holder: Address, holding: Holding) {
        if holding != Holding::default() || self.holdings.contains_key(&holder) {
            self.holdings.insert(holder, holding);
        }
    }

    fn take(&mut self, holder: Address, amount: u64) -> Result<(), Failure> {
        let held = self.holding(holder);
        fail_if(held.units < amount.into(), Failure::InsufficientBalance)?;
        self.store(holder, Holding { units: held.units - u128::from(amount), ..held });
        Ok(())
    }

    fn give(&mut self, holder: Address, amount: u64) -> Result<(), Failure> {
        self.admits(holder)?;
        let held = self.holding(holder);
        self.store(holder, Holding { units: held.units + u128::from(amount), ..held });
        Ok(())
    }
}

impl Model {
    /// The threshold and the keys of an account.
    pub(super) fn keys(&self, account: Address) -> (usize, Vec<Address>) {
        self.accounts[&account].keys.clone().unwrap_or_else(|| (1, vec![account]))
    }

    pub(super) fn authorizes(&self, account: Address, signers: &[Address]) -> bool {
        let (threshold, keys) = self.keys(account);
        signers.iter().filter(|signer| keys.contains(signer)).collect::<BTreeSet<_>>().len() >= threshold
    }

    /// The price of all holdings, assets and key lists (A5). An action is charged the amount by which it raises this.
    pub(super) fn entry_units(&self) -> u128 {
        let holdings: usize = self.assets.values().map(|asset| asset.holdings.len()).sum();
        let key_lists = self.accounts.values().filter(|account| account.keys.is_some()).count();
        (holdings + 8 * (self.assets.len() + key_lists)) as u128
    }

    /// Returns the outcome of a trader's transaction, and the model after it.
    pub(super) fn after(&self, transaction: &AnyTransaction<'_>, version: Version, height: u64) -> (Outcome, Self) {
        if let Some(skip) = self.skip(transaction, version, height) {
            return (Outcome::Skipped(skip), self.clone());
        }
        let due = self.fee_due(transaction, version);
        let included = || {
            let mut model = self.clone();
            model.spare_fee = due;
            model.spare_cap = transaction.terms.fee - due;
            let sender = model.account(transaction.sender);
            sender.nonce += 1;
            sender.coins -= u128::from(due);
            model
        };
        let mut next = included();
        if let Err((failure, action)) = next.perform(transaction, self) {
            return (Outcome::Failed(failure, action), included());
        }
        let created = next.assets.keys().skip(self.assets.len()).copied().collect();
        (Outcome::Applied(next.entry_units() - self.entry_units(), created), next)
    }

    fn fee_due(&self, transaction: &AnyTransaction<'_>, version: Version) -> u64 {
        if version >= Version(8) { transaction.terms.fee.min(self.minimum_fee) } else { transaction.terms.fee }
    }

    fn charge_emptied(&mut self, sender: Address) -> Result<(), Failure> {
        self.emptied += 1;
        if self.spare_fee > 0 {
            self.spare_fee -= 1;
            return Ok(());
        }
        self.spare_cap = self.spare_cap.checked_sub(1).ok_or(Failure::FeeRequired)?;
        self.spend(sender, 1).or(Err(Failure::FeeRequired))
    }

    fn skip(&self, transaction: &AnyTransaction<'_>, version: Version, height: u64) -> Option<Skip> {
        let (sender, terms) = (&self.accounts[&transaction.sender], transaction.terms);
        let genesis_hash = transaction.envelope.as_ref().map(|envelope| envelope.genesis_hash);
        let rules = [
            (terms.nonce < sender.nonce, Skip::Used),
            (terms.expiry_height < height, Skip::Expired),
            (terms.nonce > sender.nonce, Skip::Early),
            (genesis_hash.is_some_and(|hash| hash != self.genesis_hash || version < Version(5)), Skip::Unauthorized),
            (!self.authorizes(transaction.sender, transaction.signers()), Skip::Unauthorized),
            (sender.coins < self.fee_due(transaction, version).into(), Skip::Unpaid),
            (*sender == Account::default(), Skip::UnknownSender),
            (terms.fee < self.minimum_fee, Skip::FeeTooLow),
        ];
        rules.into_iter().find_map(|(applies, skip)| applies.then_some(skip))
    }

    fn perform(&mut self, transaction: &AnyTransaction<'_>, before: &Self) -> Result<(), (Failure, Option<u8>)> {
        let sender = transaction.sender;
        let mut step = |action: &PartyAction| {
            fail_if(!before.authorizes(action.party, transaction.signers()), Failure::PartyUnauthorized)?;
            let units = self.entry_units();
            self.act(action, sender, transaction.signers())?;
            self.spend(sender, self.entry_units() - units).or(Err(Failure::EntryChargeUnpaid))
        };
        let result = match transaction.action {
            AnyAction::Atomic { ref actions, .. } => {
                return (0..).zip(actions).try_for_each(|(index, one)| step(one).map_err(|why| (why, Some(index))));
            }
            AnyAction::Transfer { recipient, amount, .. } => {
                step(&Instruction::Pay { asset: AssetId::COIN, recipient, amount }.by(sender))
            }
            AnyAction::Operation(ref operation) => match **operation {
                Operation::ReserveStake { amount } => self.spend(sender, amount.into()),
                _ => unreachable!("traders run no validators"),
            },
            AnyAction::Ballot(_) => unreachable!("traders do not vote"),
        };
        result.map_err(|failure| (failure, None))
    }

    fn act(&mut self, action: &PartyAction, sender: Address, signers: &[Address]) -> Result<(), Failure> {
        let party = action.party;
        match action.instruction {
            Instruction::Pay { asset: AssetId::COIN, recipient, amount } => {
                self.spend(party, amount.into())?;
                let payer = &self.accounts[&party];
                let stays = payer.nonce > 0 || payer.keys.is_some();
                if amount > 0 && party != recipient && payer.coins == 0 && stays {
                    self.charge_emptied(sender)?;
                }
                self.account(recipient).coins += u128::from(amount);
            }
            Instruction::Pay { asset, recipient, amount } => {
                let asset = self.asset(asset)?;
                fail_if(asset.paused, Failure::AssetPaused)?;
                asset.admits(party)?;
                asset.take(party, amount)?;
                asset.give(recipient, amount)?;
            }
            Instruction::CreateAsset(definition) => {
                let (id, holdings) = (AssetId(self.assets.len() as u32 + 1), BTreeMap::new());
                self.assets
                    .insert(id, Asset { issuer: party, definition, paused: false, minted: 0, burned: 0, holdings });
            }
            Instruction::Mint { asset, recipient, amount } => {
                let asset = self.asset(asset)?;
                fail_if(party != asset.definition.roles.minter, Failure::RoleRequired)?;
                fail_if(asset.paused, Failure::AssetPaused)?;
                asset.minted += u128::from(amount);
                fail_if(asset.supply() > asset.definition.cap.into(), Failure::CapExceeded)?;
                asset.give(recipient, amount)?;
            }
            Instruction::Burn { asset, amount } => {
                let asset = self.asset(asset)?;
                fail_if(party != asset.definition.roles.minter, Failure::RoleRequired)?;
                fail_if(asset.paused, Failure::AssetPaused)?;
                asset.admits(party)?;
                asset.take(party, amount)?;
                asset.burned += u128::from(amount);
            }
            Instruction::SetHolder { asset, holder, allowed, frozen } => {
                let asset = self.asset(asset)?;
                let (powers, held) = (asset.definition.powers, asset.holding(holder));
                fail_if(party != asset.definition.roles.controller, Failure::RoleRequired)?;
                fail_if(allowed.is_some() && !powers.allowlist, Failure::PowerDisabled)?;
                fail_if(frozen.is_some() && !powers.freeze, Failure::PowerDisabled)?;
                let (allowed, frozen) = (allowed.unwrap_or(held.allowed), frozen.unwrap_or(held.frozen));
                asset.store(holder, Holding { allowed, frozen, ..held });
            }
            Instruction::Clawback { asset, holder, recipient, amount } => {
                let asset = self.asset(asset)?;
                fail_if(party != asset.definition.roles.controller, Failure::RoleRequired)?;
                fail_if(!asset.definition.powers.clawback, Failure::PowerDisabled)?;
                asset.take(holder, amount)?;
                asset.give(recipient, amount)?;
            }
            Instruction::SetAsset { asset, roles, paused } => {
                let asset = self.asset(asset)?;
                let old = asset.definition.roles;
                fail_if(party != old.administrator, Failure::RoleRequired)?;
                fail_if(paused.is_some() && !asset.definition.powers.pause, Failure::PowerDisabled)?;
                asset.paused = paused.unwrap_or(asset.paused);
                asset.definition.roles = Roles {
                    administrator: roles.administrator.unwrap_or(old.administrator),
                    minter: roles.minter.unwrap_or(old.minter),
                    controller: roles.controller.unwrap_or(old.controller),
                };
            }
            Instruction::SetKeys(ref list) => {
                let ((_, old), new) = (self.keys(party), list.keys());
                fail_if(new.iter().any(|key| !old.contains(key) && !signers.contains(key)), Failure::NewKeyUnsigned)?;
                let account = self.account(party);
                account.keys = Some((list.threshold().into(), new.to_vec()));
                account.revoked.extend(old);
                account.revoked.retain(|key| !new.contains(key));
            }
        }
        Ok(())
    }

    fn account(&mut self, address: Address) -> &mut Account {
        self.accounts.entry(address).or_default()
    }

    fn asset(&mut self, id: AssetId) -> Result<&mut Asset, Failure> {
        self.assets.get_mut(&id).ok_or(Failure::UnknownAsset)
    }

    fn spend(&mut self, payer: Address, coins: u128) -> Result<(), Failure> {
        let payer = self.account(payer);
        fail_if(payer.coins < coins, Failure::InsufficientBalance)?;
        payer.coins -= coins;
        Ok(())
    }
}
