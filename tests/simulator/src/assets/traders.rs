//! Chooses the traders' transactions. Most choices fit the model's state, so that assets circulate; the rest are at or
//! just beyond a limit. Signatures are zeros, because execution uses only the list of signers.

use bizra_simplex::Protocol;
use bizra_transaction::{
    Address, AnyAction, AssetCode, AssetDefinition, AssetId, Envelope, Instruction, KeyList, Operation, PartyAction,
    Powers, Roles, SUPPLY_MAX, Terms, UnsignedTransaction,
};
use bytes::Bytes;

use super::model::Model;
use crate::accounts::{FUNDED_TRADERS, TRADERS, address, chain};
use crate::ledger::Ledger;
use crate::random::Random;

/// The number of most recent assets that traders use.
const ACTIVE_ASSETS: u64 = 2;

/// Traders stop creating assets at this number, because the audit reads all of them.
const ASSETS_MAX: usize = 8;

/// A trader that never sends or sets keys, so its account leaves the state whenever it is emptied.
const PASSIVE: usize = TRADERS.end - 1;

/// Returns a transaction, or `None` if the random choices exceed a limit of the format.
pub(super) fn transaction(random: &mut Random, model: &Model, ledger: &Ledger) -> Option<Bytes> {
    let senders = if random.chance(200) { FUNDED_TRADERS.end..PASSIVE } else { FUNDED_TRADERS };
    let sender = any_of(random, senders);
    let terms = Terms {
        chain: chain()?,
        nonce: model.accounts[&sender].nonce + u64::from(random.chance(30)),
        fee: random.pick(&[model.minimum_fee, model.minimum_fee, 0, 1, 1, 1, 1, 2]),
        expiry_height: if random.chance(50) { ledger.height() + 2 } else { u64::MAX },
    };
    let mut traders = Traders { random, model, sender };
    // The model has only the rules of version 5 for format 1.
    let unsigned = if ledger.protocol() >= Protocol::V5 && traders.random.chance(80) {
        let (recipient, amount) = (traders.anyone(), traders.amount(AssetId::COIN, sender));
        let transfer = AnyAction::Transfer { recipient, amount, memo: &[] };
        let action = if traders.random.chance(200) { traders.stake() } else { transfer };
        UnsignedTransaction::new(sender, &terms, &action).ok()?
    } else {
        let actions = if traders.random.chance(30) { Vec::new() } else { traders.actions()? };
        let mut genesis_hash = model.genesis_hash;
        genesis_hash.0[31] ^= u8::from(traders.random.chance(15));
        let envelope = Envelope::new(genesis_hash, traders.signers(&actions));
        let action = if actions.is_empty() { traders.stake() } else { AnyAction::Atomic { actions, memo: &[] } };
        UnsignedTransaction::format_2(sender, &terms, &envelope, &action).ok()?
    };
    unsigned.assemble(|_| Some([0; 64])).ok()
}

fn any_of(random: &mut Random, accounts: std::ops::Range<usize>) -> Address {
    address(accounts.start + random.index(accounts.len()))
}

/// The inputs of the choices for one transaction.
struct Traders<'a> {
    random: &'a mut Random,
    model: &'a Model,
    sender: Address,
}

impl Traders<'_> {
    /// An owner's operation, which the account's keys must authorize like any other action.
    fn stake(&mut self) -> AnyAction<'static> {
        AnyAction::Operation(Box::new(Operation::ReserveStake { amount: self.amount(AssetId::COIN, self.sender) }))
    }

    fn actions(&mut self) -> Option<Vec<PartyAction>> {
        let assets = self.model.assets.len();
        if assets < ASSETS_MAX && self.random.chance(if (assets as u64) < ACTIVE_ASSETS { 600 } else { 20 }) {
            return self.issue();
        }
        let asset = self.asset_or_coin();
        Some(match self.random.below(10) {
            0 => {
                let other = self.asset_or_coin();
                let (seller, buyer) = (self.holder(asset), self.holder(other));
                vec![self.pay(asset, seller, buyer), self.pay(other, buyer, seller)]
            }
            1 => vec![self.payment(asset); self.random.pick(&[2, 2, 3, 16])],
            // Funds pass through accounts that start with none, and may empty them.
            2 => {
                let unfunded = FUNDED_TRADERS.end..TRADERS.end;
                let parties = [(); 2].map(|()| any_of(self.random, unfunded.clone()));
                let legs = [(parties[0], parties[1]), (parties[1], self.sender), (self.sender, parties[0])];
                let legs = &legs[self.random.index(legs.len())..];
                legs.iter().map(|(payer, recipient)| self.pay(AssetId::COIN, *payer, *recipient)).collect()
            }
            _ => (0..self.random.pick(&[1, 1, 2, 2, 3])).map(|_| self.action()).collect::<Option<_>>()?,
        })
    }

    /// Creates an asset, and distributes it in the same transaction.
    fn issue(&mut self) -> Option<Vec<PartyAction>> {
        let [allowlist, freeze, clawback, pause] = [300, 750, 750, 750].map(|odds| self.random.chance(odds));
        let roles = Roles { administrator: self.anyone(), minter: self.anyone(), controller: self.anyone() };
        let definition = AssetDefinition {
            code: AssetCode::new("EUR")?,
            decimals: self.random.pick(&[0, 2, 18]),
            cap: self.random.pick(&[1_000, SUPPLY_MAX]),
            powers: Powers { allowlist, freeze, clawback, pause },
            roles,
        };
        let asset = AssetId(self.model.assets.len() as u32 + 1);
        let mut actions = vec![Instruction::CreateAsset(definition).by(self.anyone())];
        for holder in [roles.minter, self.anyone(), self.anyone()] {
            if allowlist {
                actions.push(
                    Instruction::SetHolder { asset, holder, allowed: Some(true), frozen: None }.by(roles.controller),
                );
            }
            actions.push(Instruction::Mint { asset, recipient: holder, amount: 100 }.by(roles.minter));
        }
        Some(actions)
    }

    fn action(&mut self) -> Option<PartyAction> {
        let asset = self.asset();
        let known = self.model.assets.get(&asset);
        let roles = known.filter(|_| self.random.chance(920)).map(|known| known.definition.roles);
        let roles = roles.unwrap_or_else(|| Roles::all(self.anyone()));
        let powers = known.map_or_default(|known| known.definition.powers);
        let (holder, recipient) = (self.holder(asset), self.anyone());
        Some(match self.random.below(13) {
            0 | 1 => {
                let room = known.map_or(0, |known| known.definition.cap - known.supply() as u64);
                let amount = self.random.pick(&[0, 1, 50, 50, 50, room / 2, room, room + 1, u64::MAX]);
                Instruction::Mint { asset, recipient, amount }.by(roles.minter)
            }
            2 => Instruction::Burn { asset, amount: self.amount(asset, roles.minter) }.by(roles.minter),
            3 | 4 => {
                let (allowed, frozen) = (self.setting(powers.allowlist, 800), self.setting(powers.freeze, 350));
                let holder = self.random.pick(&[holder, recipient]);
                Instruction::SetHolder { asset, holder, allowed, frozen }.by(roles.controller)
            }
            5 => Instruction::Clawback { asset, holder, recipient, amount: self.amount(asset, holder) }
                .by(roles.controller),
            6 => {
                let [administrator, minter, controller] =
                    [(); 3].map(|()| self.random.chance(250).then(|| self.anyone()));
                let (new, paused) = (Roles { administrator, minter, controller }, self.setting(powers.pause, 250));
                Instruction::SetAsset { asset, roles: new, paused }.by(roles.administrator)
            }
            7 | 8 => {
                // The traders' addresses are also the keys, so one key can belong to several accounts.
                let count = self.random.pick(&[1, 1, 2, 2, 3, 3, 3, 8]);
                let keys = self.some_of(TRADERS.map(address).collect(), count);
                let keys = KeyList::new(self.random.index(count) as u8 + 1, keys).ok()?;
                Instruction::SetKeys(keys).by(any_of(self.random, TRADERS.start..PASSIVE))
            }
            9 => self.payment(AssetId::COIN),
            _ => self.payment(asset),
        })
    }

    fn payment(&mut self, asset: AssetId) -> PartyAction {
        let (payer, recipient) = (self.holder(asset), self.anyone());
        self.pay(asset, payer, recipient)
    }

    fn pay(&mut self, asset: AssetId, payer: Address, recipient: Address) -> PartyAction {
        Instruction::Pay { asset, recipient, amount: self.amount(asset, payer) }.by(payer)
    }

    fn signers(&mut self, actions: &[PartyAction]) -> Vec<Address> {
        let mut parties: Vec<Address> = actions.iter().map(|action| action.party).chain([self.sender]).collect();
        parties.sort_unstable();
        parties.dedup();
        let mut signers = Vec::new();
        for party in parties {
            let (threshold, keys) = self.model.keys(party);
            let revoked = &self.model.accounts[&party].revoked;
            match self.random.below(20) {
                0 => signers.extend(self.some_of(keys, threshold - 1)),
                1 if !revoked.is_empty() => signers.extend(revoked),
                _ => signers.extend(self.some_of(keys, threshold)),
            }
        }
        for action in actions {
            if let Instruction::SetKeys(list) = &action.instruction {
                let (_, current) = self.model.keys(action.party);
                signers.extend(list.keys().iter().filter(|key| !current.contains(key) && self.random.chance(900)));
            }
        }
        signers
    }

    fn some_of(&mut self, mut keys: Vec<Address>, count: usize) -> Vec<Address> {
        (0..count).map(|_| keys.swap_remove(self.random.index(keys.len()))).collect()
    }

    fn anyone(&mut self) -> Address {
        any_of(self.random, TRADERS)
    }

    /// Usually returns an account that holds the asset.
    fn holder(&mut self, asset: AssetId) -> Address {
        let candidates = [(); 5].map(|()| self.anyone());
        candidates.into_iter().find(|candidate| self.balance(asset, *candidate) > 0).unwrap_or(candidates[0])
    }

    /// Usually returns an active asset.
    fn asset(&mut self) -> AssetId {
        let last = self.model.assets.len() as u32;
        let active = last.saturating_sub(self.random.below(ACTIVE_ASSETS) as u32);
        AssetId(if self.random.chance(30) { self.random.pick(&[0, last + 1, u32::MAX]) } else { active })
    }

    fn asset_or_coin(&mut self) -> AssetId {
        if self.random.chance(300) { AssetId::COIN } else { self.asset() }
    }

    fn balance(&self, asset: AssetId, holder: Address) -> u64 {
        let held = self.model.assets.get(&asset).map_or(0, |known| known.holding(holder).units);
        (if asset == AssetId::COIN { self.model.accounts[&holder].coins } else { held }) as u64
    }

    fn amount(&mut self, asset: AssetId, payer: Address) -> u64 {
        let balance = self.balance(asset, payer);
        // Funded traders keep their coins, so that they can always pay fees.
        let keeps_funds = asset == AssetId::COIN && FUNDED_TRADERS.map(address).any(|funded| funded == payer);
        match self.random.below(16) {
            0 => 0,
            1 if !keeps_funds => balance + 1,
            2 => u64::MAX,
            3..8 if !keeps_funds => balance,
            _ => self.random.between(1, 5),
        }
    }

    /// Chooses a flag's new value, which is rarely set if the asset lacks the power.
    fn setting(&mut self, has_power: bool, on_per_thousand: u64) -> Option<bool> {
        self.random.chance(if has_power { 800 } else { 100 }).then(|| self.random.chance(on_per_thousand))
    }
}
