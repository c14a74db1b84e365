//! The explorer's pages about issued assets, and the actions of an atomic transaction.

use axum::extract::rejection::PathRejection;
use axum::extract::{Path, Query, State};
use bizra_ledger::{Asset, Holding};
use bizra_transaction::{Address, AssetDefinition, AssetId, Instruction, KeyList, PartyAction, Powers, Roles};
use maud::{Markup, html};
use serde::Deserialize;

use super::Page;
use super::pages::{link, short};
use crate::api::Gateway;
use crate::api::assets::ASSETS_MAX;

#[derive(Deserialize)]
pub(super) struct After {
    #[serde(default)]
    after: u32,
}

pub(super) async fn list(State(gateway): State<Gateway>, Query(After { after }): Query<After>) -> Page {
    let content = async { Ok(table(&gateway.assets(after, ASSETS_MAX).await?.0)) };
    gateway.page("Assets", content).await
}

#[derive(Deserialize)]
pub(super) struct Holder {
    holder: Option<String>,
}

pub(super) async fn asset(
    State(gateway): State<Gateway>,
    number: Result<Path<u32>, PathRejection>,
    Query(Holder { holder }): Query<Holder>,
) -> Page {
    let content = async {
        let id = AssetId(number?.0);
        let (asset, height) = gateway.asset(id, None).await?;
        let holding = match holder.map(|text| text.parse::<Address>()).transpose()? {
            Some(holder) => Some((holder, gateway.holding(id, holder, Some(height)).await?.0)),
            None => None,
        };
        Ok(details(id, &asset, holding))
    };
    gateway.page("Asset", content).await
}

/// Formats base units exactly, with the asset's decimal places.
fn decimal(units: u64, asset: &Asset) -> String {
    let decimals = usize::from(asset.definition.decimals);
    let mut text = format!("{units:0width$}", width = decimals + 1);
    if decimals > 0 {
        text.insert(text.len() - decimals, '.');
    }
    text
}

fn account(address: Address) -> Markup {
    short("accounts", &address.to_string())
}

/// An impostor can generate an address with the same first digits, so an issuer is never abbreviated.
fn full_account(address: Address) -> Markup {
    link("accounts", &address.to_string(), &address.to_bech32m())
}

fn named<T: Copy>(roles: &Roles<T>) -> [(&'static str, T); 3] {
    [("Administrator", roles.administrator), ("Minter", roles.minter), ("Controller", roles.controller)]
}

fn table(assets: &[(AssetId, Asset)]) -> Markup {
    html! {
        h1 { "Assets" }
        p .quiet { "Any account can create an asset with any code. Check the issuer." }
        div .scroll {
            table {
                thead { tr { th .number { "Number" } th { "Code" } th { "Issuer" } th .number { "Supply" } } }
                tbody {
                    @for (id, asset) in assets {
                        tr {
                            td .number { (id) }
                            td { a href={ "/explorer/assets/" (id) } { (asset.definition.code) } }
                            td { (full_account(asset.issuer)) }
                            td .number { (decimal(asset.supply, asset)) }
                        }
                    }
                }
            }
        }
        @if let Some((last, _)) = assets.get(ASSETS_MAX as usize - 1) {
            a .more href={ "/explorer/assets?after=" (last) } { "More" }
        }
    }
}

fn details(id: AssetId, asset: &Asset, holding: Option<(Address, Holding)>) -> Markup {
    let AssetDefinition { code, decimals, cap, powers: Powers { allowlist, freeze, clawback, pause }, roles } =
        asset.definition;
    let powers = [("allowlist", allowlist), ("freeze", freeze), ("clawback", clawback), ("pause", pause)];
    let powers: Vec<_> = powers.into_iter().filter_map(|(name, has)| has.then_some(name)).collect();
    html! {
        h1 { "Asset " (id) ": " (code) @if asset.paused { " " span .bad { "(paused)" } } }
        dl {
            dt { "Issuer" } dd { (full_account(asset.issuer)) }
            dt { "Supply" } dd { (decimal(asset.supply, asset)) }
            dt { "Cap" } dd { (decimal(cap, asset)) }
            dt { "Decimals" } dd { (decimals) }
            dt { "Powers" } dd { @if powers.is_empty() { "none" } @else { (powers.join(", ")) } }
            @for (role, holder) in named(&roles) { dt { (role) } dd { (full_account(holder)) } }
        }
        h2 { "Holding" }
        form { input name="holder" type="search" required aria-label="Holder" placeholder="Address of a holder"; }
        @if let Some((holder, holding)) = holding {
            dl {
                dt { "Holder" } dd { (full_account(holder)) }
                dt { "Balance" } dd {
                    (decimal(holding.balance, asset))
                    @if holding.frozen { " " span .bad { "(frozen)" } }
                    @if allowlist && !holding.allowed { " " span .bad { "(not allowed)" } }
                }
            }
        }
    }
}

pub(super) fn keys(list: &KeyList) -> Markup {
    html! { (list.threshold()) " of " (list.keys().len()) @for key in list.keys() { br; code { (key) } } }
}

/// The actions of an atomic transaction. `failed` is the index of the one that failed.
pub(super) fn actions(actions: &[PartyAction], failed: Option<u8>) -> Markup {
    html! {
        h2 { "Actions" }
        div .scroll {
            table {
                thead { tr { th .number { "#" } th { "Party" } th { "Action" } th { "Details" } } }
                tbody {
                    @for (index, action) in (0..).zip(actions) {
                        tr {
                            td .number { (index) }
                            td { (account(action.party)) }
                            td { (action.instruction.name()) @if failed == Some(index) { " " span .bad { "failed" } } }
                            td { (describe(&action.instruction)) }
                        }
                    }
                }
            }
        }
        @if failed.is_some() { p .quiet { "None of the actions took effect." } }
    }
}

fn describe(instruction: &Instruction) -> Markup {
    let name = |id: AssetId| html! { @if id == AssetId::COIN { "the coin" } @else { a href={ "/explorer/assets/" (id) } { "asset " (id) } } };
    let funds = |amount: u64, id| html! { (amount) " base units of " (name(id)) };
    let setting =
        |value: Option<bool>, what: &str| html! { @if let Some(is) = value { ", " @if !is { "not " } (what) } };
    match *instruction {
        Instruction::Pay { asset, recipient, amount } | Instruction::Mint { asset, recipient, amount } => {
            html! { (funds(amount, asset)) " to " (account(recipient)) }
        }
        Instruction::CreateAsset(definition) => html! { (definition.code) },
        Instruction::Burn { asset, amount } => funds(amount, asset),
        Instruction::SetHolder { asset, holder, allowed, frozen } => {
            html! { (account(holder)) " in " (name(asset)) (setting(allowed, "allowed")) (setting(frozen, "frozen")) }
        }
        Instruction::Clawback { asset, holder, recipient, amount } => {
            html! { (funds(amount, asset)) " from " (account(holder)) " to " (account(recipient)) }
        }
        Instruction::SetAsset { asset, roles, paused } => html! {
            (name(asset)) (setting(paused, "paused"))
            @for (role, new) in named(&roles) { @if let Some(new) = new { ", " (role.to_lowercase()) " " (account(new)) } }
        },
        Instruction::SetKeys(ref list) => keys(list),
    }
}
