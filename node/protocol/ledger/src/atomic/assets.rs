//! The rules of issued assets (A4).

use bizra_simplex::planted::{Bug, planted};
use bizra_transaction::{Address, AssetDefinition, AssetId, Powers, RECORD_UNITS, Roles};

use super::require;
use super::stage::Stage;
use crate::account_limit::Purpose;
use crate::asset::{Asset, Holding};
use crate::effect::Effect;
use crate::execution::supply_exceeded;
use crate::failure::Failure;
use crate::validator::{Domain, Entries, EntryKey, OperationError};

type Outcome = Result<(), OperationError>;

impl<E: Entries> Stage<'_, '_, E> {
    pub(super) fn create_asset(&mut self, issuer: Address, definition: &AssetDefinition) -> Outcome {
        require(self.may_issue(issuer), Failure::RoleRequired)?;
        self.charge(RECORD_UNITS, Purpose::Ordinary)?;

        let counter = EntryKey::single(Domain::AssetCount);
        let number = Asset::decode_count(self.record(&counter)?)?.checked_add(1).ok_or(Failure::AccountLimitReached)?;
        self.set_record(counter, number.to_be_bytes().to_vec());

        self.set_asset_entry(AssetId(number), &Asset { issuer, definition: *definition, supply: 0, paused: false });
        self.effects.push(Effect::AssetCreated { asset: AssetId(number) });
        Ok(())
    }

    pub(super) fn pay(&mut self, id: AssetId, party: Address, recipient: Address, amount: u64) -> Outcome {
        let asset = self.asset(id)?;
        require(!asset.paused, Failure::AssetPaused)?;
        self.debit(id, asset.definition.powers, party, amount)?;
        self.credit(id, asset.definition.powers, recipient, amount)
    }

    pub(super) fn mint(&mut self, id: AssetId, party: Address, recipient: Address, amount: u64) -> Outcome {
        let mut asset = self.managed(id, party, |roles| roles.minter)?;
        require(!asset.paused, Failure::AssetPaused)?;

        let supply = asset.supply.checked_add(amount).filter(|supply| *supply <= asset.definition.cap);
        asset.supply = supply.ok_or(Failure::CapExceeded)?;
        self.set_asset_entry(id, &asset);
        self.credit(id, asset.definition.powers, recipient, amount)
    }

    pub(super) fn burn(&mut self, id: AssetId, party: Address, amount: u64) -> Outcome {
        let mut asset = self.managed(id, party, |roles| roles.minter)?;
        require(!asset.paused, Failure::AssetPaused)?;
        self.debit(id, asset.definition.powers, party, amount)?;
        asset.supply = asset.supply.checked_sub(amount).ok_or_else(supply_exceeded)?;
        self.set_asset_entry(id, &asset);
        Ok(())
    }

    pub(super) fn set_holder(
        &mut self,
        id: AssetId,
        party: Address,
        holder: Address,
        allowed: Option<bool>,
        frozen: Option<bool>,
    ) -> Outcome {
        let powers = self.managed(id, party, |roles| roles.controller)?.definition.powers;
        require(allowed.is_none() || powers.allowlist, Failure::PowerDisabled)?;
        require(frozen.is_none() || powers.freeze, Failure::PowerDisabled)?;
        self.update_holding(id, holder, |holding| {
            holding.allowed = allowed.unwrap_or(holding.allowed);
            holding.frozen = frozen.unwrap_or(holding.frozen);
            Ok(())
        })
    }

    /// A clawback usually follows a freeze or a pause, so neither prevents it.
    pub(super) fn claw_back(
        &mut self,
        id: AssetId,
        party: Address,
        holder: Address,
        recipient: Address,
        amount: u64,
    ) -> Outcome {
        let powers = self.managed(id, party, |roles| roles.controller)?.definition.powers;
        require(powers.clawback, Failure::PowerDisabled)?;
        self.update_holding(id, holder, |holding| withdraw(holding, amount))?;
        self.credit(id, powers, recipient, amount)
    }

    pub(super) fn set_asset(
        &mut self,
        id: AssetId,
        party: Address,
        new: &Roles<Option<Address>>,
        paused: Option<bool>,
    ) -> Outcome {
        let mut asset = self.managed(id, party, |roles| roles.administrator)?;
        require(paused.is_none() || asset.definition.powers.pause, Failure::PowerDisabled)?;

        let roles = &mut asset.definition.roles;
        roles.administrator = new.administrator.unwrap_or(roles.administrator);
        roles.minter = new.minter.unwrap_or(roles.minter);
        roles.controller = new.controller.unwrap_or(roles.controller);
        asset.paused = paused.unwrap_or(asset.paused);
        self.set_asset_entry(id, &asset);
        Ok(())
    }

    /// Returns an asset in which the party holds a role.
    fn managed(&mut self, id: AssetId, party: Address, role: fn(&Roles) -> Address) -> Result<Asset, OperationError> {
        let asset = self.asset(id)?;
        require(role(&asset.definition.roles) == party, Failure::RoleRequired)?;
        Ok(asset)
    }

    fn debit(&mut self, id: AssetId, powers: Powers, holder: Address, amount: u64) -> Outcome {
        self.update_holding(id, holder, |holding| {
            check_usable(holding, powers)?;
            withdraw(holding, amount)
        })
    }

    fn credit(&mut self, id: AssetId, powers: Powers, holder: Address, amount: u64) -> Outcome {
        self.update_holding(id, holder, |holding| {
            check_usable(holding, powers)?;
            // The amount is part of the supply, which the cap bounds.
            holding.balance = holding.balance.checked_add(amount).ok_or_else(supply_exceeded)?;
            Ok(())
        })
    }
}

fn check_usable(holding: &Holding, powers: Powers) -> Outcome {
    require(!holding.frozen || planted(Bug::FreezeIgnored), Failure::HolderFrozen)?;
    require(holding.allowed || !powers.allowlist, Failure::HolderNotAllowed)
}

fn withdraw(holding: &mut Holding, amount: u64) -> Outcome {
    holding.balance = holding.balance.checked_sub(amount).ok_or(Failure::InsufficientBalance)?;
    Ok(())
}
