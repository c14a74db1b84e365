//! The JSON form of an action, as in the files of `bizra-node tx send --actions`.

use bizra_transaction::{
    Address, AssetCode, AssetDefinition, AssetId, Instruction, KeyList, PartyAction, Powers, Roles, SUPPLY_MAX,
};
use serde_json::{Map, Value, json};

const KINDS: &str = "Pay, CreateAsset, Mint, Burn, SetHolder, Clawback, SetAsset or SetKeys";
/// The program that wrote a larger JSON number may have rounded it.
const EXACT_NUMBER_MAX: u64 = (1 << 53) - 1;

/// Reads an action. Its party defaults to `sender`. The error names the invalid field and says what it must be.
pub fn action_from_json(action: &Value, sender: Address) -> Result<PartyAction, String> {
    Fields::read(action, |fields| {
        let party = fields.optional("party", address)?.unwrap_or(sender);
        Ok(instruction(fields, party)?.by(party))
    })
}

fn instruction(fields: &mut Fields, party: Address) -> Result<Instruction, String> {
    let asset = |fields: &mut Fields| fields.required("asset", integer).map(AssetId);
    let amount = |fields: &mut Fields| fields.required("amount", integer::<u64>);
    let recipient = |fields: &mut Fields| fields.required("recipient", address);
    let holder = |fields: &mut Fields| fields.required("holder", address);

    Ok(match fields.0.remove("kind").as_ref().and_then(Value::as_str).unwrap_or_default() {
        "Pay" => Instruction::Pay { asset: asset(fields)?, recipient: recipient(fields)?, amount: amount(fields)? },
        "CreateAsset" => Instruction::CreateAsset(asset_definition(fields, party)?),
        "Mint" => Instruction::Mint { asset: asset(fields)?, recipient: recipient(fields)?, amount: amount(fields)? },
        "Burn" => Instruction::Burn { asset: asset(fields)?, amount: amount(fields)? },
        "SetHolder" => Instruction::SetHolder {
            asset: asset(fields)?,
            holder: holder(fields)?,
            allowed: fields.optional("allowed", flag)?,
            frozen: fields.optional("frozen", flag)?,
        },
        "Clawback" => Instruction::Clawback {
            asset: asset(fields)?,
            holder: holder(fields)?,
            recipient: recipient(fields)?,
            amount: amount(fields)?,
        },
        "SetAsset" => Instruction::SetAsset {
            asset: asset(fields)?,
            roles: stated_roles(fields)?,
            paused: fields.optional("paused", flag)?,
        },
        "SetKeys" => Instruction::SetKeys(key_list(fields)?),
        _ => return Err(format!("kind: expected {KINDS}")),
    })
}

/// The creator gets each role that is not stated.
fn asset_definition(fields: &mut Fields, creator: Address) -> Result<AssetDefinition, String> {
    let Roles { administrator, minter, controller } = stated_roles(fields)?;
    Ok(AssetDefinition {
        code: fields.required("code", code)?,
        decimals: fields.required("decimals", integer)?,
        cap: fields.optional("cap", integer)?.unwrap_or(SUPPLY_MAX),
        powers: fields.optional("powers", powers)?.unwrap_or_default(),
        roles: Roles {
            administrator: administrator.unwrap_or(creator),
            minter: minter.unwrap_or(creator),
            controller: controller.unwrap_or(creator),
        },
    })
}

fn stated_roles(fields: &mut Fields) -> Result<Roles<Option<Address>>, String> {
    Ok(fields.optional("roles", roles)?.unwrap_or(Roles::all(None)))
}

fn key_list(fields: &mut Fields) -> Result<KeyList, String> {
    let keys = fields.required("keys", addresses)?;
    let threshold = fields.required("threshold", integer)?;
    KeyList::new(threshold, keys).map_err(|error| error.to_string())
}

/// The fields of an object that have not been read yet.
struct Fields(Map<String, Value>);

impl Fields {
    /// Rejects the fields that `read` leaves, because a misspelled one would silently become its default.
    fn read<T>(object: &Value, read: impl FnOnce(&mut Self) -> Result<T, String>) -> Result<T, String> {
        let mut fields = Self(object.as_object().ok_or("expected a JSON object")?.clone());
        let result = read(&mut fields)?;
        match fields.0.keys().next() {
            Some(name) => Err(format!("unknown field {name:?}; correct or remove it")),
            None => Ok(result),
        }
    }

    fn optional<T>(&mut self, name: &str, read: fn(&Value) -> Result<T, String>) -> Result<Option<T>, String> {
        self.0.remove(name).map(|value| read(&value).map_err(|error| format!("{name}: {error}"))).transpose()
    }

    fn required<T>(&mut self, name: &str, read: fn(&Value) -> Result<T, String>) -> Result<T, String> {
        self.optional(name, read)?.ok_or_else(|| format!("the field {name:?} is required"))
    }
}

fn integer<T: TryFrom<u64>>(value: &Value) -> Result<T, String> {
    let number = value.as_u64().filter(|number| *number <= EXACT_NUMBER_MAX).or_else(|| value.as_str()?.parse().ok());
    let number = number.ok_or_else(|| format!("expected a whole number in quotes, such as \"250\", not {value}"))?;
    number.try_into().map_err(|_| format!("{number} is too large"))
}

fn address(value: &Value) -> Result<Address, String> {
    value.as_str().unwrap_or_default().parse().map_err(|error| format!("{value} is not an address: {error}"))
}

fn addresses(value: &Value) -> Result<Vec<Address>, String> {
    value.as_array().ok_or("expected a list of addresses")?.iter().map(address).collect()
}

fn flag(value: &Value) -> Result<bool, String> {
    value.as_bool().ok_or_else(|| format!("expected true or false, not {value}"))
}

fn code(value: &Value) -> Result<AssetCode, String> {
    value.as_str().and_then(AssetCode::new).ok_or_else(|| format!("expected 1 to 12 of A-Z and 0-9, not {value}"))
}

fn powers(value: &Value) -> Result<Powers, String> {
    Fields::read(value, |fields| {
        let mut has = |name| fields.optional(name, flag).map(Option::unwrap_or_default);
        Ok(Powers {
            allowlist: has("allowlist")?,
            freeze: has("freeze")?,
            clawback: has("clawback")?,
            pause: has("pause")?,
        })
    })
}

fn roles(value: &Value) -> Result<Roles<Option<Address>>, String> {
    Fields::read(value, |fields| {
        let mut role = |name| fields.optional(name, address);
        Ok(Roles { administrator: role("administrator")?, minter: role("minter")?, controller: role("controller")? })
    })
}

/// Writes an action, with addresses in Bech32m and amounts as strings. Unchanged settings are absent.
pub fn action_to_json(PartyAction { party, instruction }: &PartyAction) -> Value {
    let mut action = match *instruction {
        Instruction::Pay { asset, recipient, amount } | Instruction::Mint { asset, recipient, amount } => {
            json!({"asset": asset.0, "recipient": recipient.to_bech32m(), "amount": amount.to_string()})
        }
        Instruction::CreateAsset(AssetDefinition { code, decimals, cap, powers, roles }) => {
            let Powers { allowlist, freeze, clawback, pause } = powers;
            json!({
                "code": code.as_str(), "decimals": decimals, "cap": cap.to_string(), "roles": roles_to_json(roles),
                "powers": {"allowlist": allowlist, "freeze": freeze, "clawback": clawback, "pause": pause},
            })
        }
        Instruction::Burn { asset, amount } => json!({"asset": asset.0, "amount": amount.to_string()}),
        Instruction::SetHolder { asset, holder, allowed, frozen } => {
            json!({"asset": asset.0, "holder": holder.to_bech32m(), "allowed": allowed, "frozen": frozen})
        }
        Instruction::Clawback { asset, holder, recipient, amount } => json!({
            "asset": asset.0, "holder": holder.to_bech32m(), "recipient": recipient.to_bech32m(),
            "amount": amount.to_string(),
        }),
        Instruction::SetAsset { asset, roles, paused } => {
            json!({"asset": asset.0, "roles": roles_to_json(roles), "paused": paused})
        }
        Instruction::SetKeys(ref list) => {
            let keys: Vec<_> = list.keys().iter().map(Address::to_bech32m).collect();
            json!({"threshold": list.threshold(), "keys": keys})
        }
    };

    action["kind"] = json!(instruction.name());
    action["party"] = json!(party.to_bech32m());
    without_nulls(action)
}

fn roles_to_json<T: Into<Option<Address>>>(Roles { administrator, minter, controller }: Roles<T>) -> Value {
    let text = |role: T| role.into().as_ref().map(Address::to_bech32m);
    without_nulls(json!({"administrator": text(administrator), "minter": text(minter), "controller": text(controller)}))
}

fn without_nulls(mut object: Value) -> Value {
    if let Value::Object(fields) = &mut object {
        fields.retain(|_, value| !value.is_null());
    }
    object
}
