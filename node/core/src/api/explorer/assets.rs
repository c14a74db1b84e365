//! The explorer's pages about issued assets.

use axum::extract::rejection::{PathRejection, QueryRejection};
use axum::extract::{Path, Query, State};
use bizra_ledger::{Asset, Holding};
use bizra_proto::v1;
use bizra_transaction::{Address, AssetCode, AssetId};
use maud::{Markup, html};
use serde::Deserialize;

use super::list;
use super::markup::{self, ROWS, address_in, card, figure, full_account, label, more, section, table};
use super::page::{Page, PageError};
use super::recent::{self, Before, PAGE_ROWS, Subject};
use crate::api::Api;
use crate::api::assets::ASSETS_MAX;
use crate::description::{Unit, code_text, grouped, named_roles, powers_text};
use crate::state::AtHeight;
use crate::storage::StorageError;

/// Assets that one page of a search for a code reads.
const SEARCHED_MAX: u32 = 1_000;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Filter {
    after: u32,
    code: Option<String>,
}

pub(super) async fn list(State(api): State<Api>, filter: Result<Query<Filter>, QueryRejection>) -> Page {
    let content = async {
        let Query(Filter { after, code }) = filter?;
        let invalid = || PageError::bad_request("An asset's code has 1 to 12 capital letters and digits.");
        let code = code.map(|text| AssetCode::new(&text).ok_or_else(invalid)).transpose()?;

        api.ensure_current().await?;
        let Found { rows, next } = api.read(move |api| find(api, after, code)).await?;

        let query = code.map_or_else(|| "after".to_owned(), |code| format!("code={code}&after"));
        Ok(html! {
            h1 { "Assets" @if let Some(code) = code { " with the code " (code_text(code)) } }
            p .lead { "Several assets can have the same code. Check the number and the issuer." }
            div .card {
                (table(["Asset", "Issuer", "Supply"], rows))
                @if let Some(next) = next { (more(&query, &next.to_string())) }
            }
        })
    };
    api.page("Assets", content).await
}

/// One page of the list of assets.
struct Found {
    rows: Vec<[Markup; 3]>,
    /// The last number that was read, if more assets follow.
    next: Option<u32>,
}

fn find(api: &Api, after: u32, code: Option<AssetCode>) -> Result<Found, StorageError> {
    let count = api.ledger.asset_count()?;
    let mut rows = Vec::new();
    let mut last = after;
    while last < count && last - after < SEARCHED_MAX && rows.len() < ASSETS_MAX as usize {
        last += 1;
        if let AtHeight::Found(Some(asset), _) = api.ledger.asset(AssetId(last), None)?
            && code.is_none_or(|code| asset.definition.code == code)
        {
            rows.push(row(AssetId(last), &asset));
        }
    }
    Ok(Found { rows, next: (last < count).then_some(last) })
}

fn row(id: AssetId, asset: &Asset) -> [Markup; 3] {
    let name = html! {
        a href={ "/explorer/assets/" (id) } { strong { (code_text(asset.definition.code)) } " " span .tag { "#" (id) } }
        (paused(asset))
    };
    [name, full_account(asset.issuer), html! { (Unit::of(id, asset).amount(asset.supply).text()) }]
}

fn paused(asset: &Asset) -> Markup {
    html! { @if asset.paused { " " span .badge.bad { "Paused" } } }
}

/// A holder to look up, and the position in each of the page's lists.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Selection {
    holder: Option<String>,
    #[serde(flatten)]
    before: Before,
    holders: String,
    changes: String,
}

pub(super) async fn asset(
    State(api): State<Api>,
    number: Result<Path<u32>, PathRejection>,
    selection: Result<Query<Selection>, QueryRejection>,
) -> Page {
    let content = async {
        let id = AssetId(number?.0);
        let Query(selection) = selection?;
        let before = selection.before.position()?;

        let (asset, height) = api.asset(id, None).await?;
        let unit = Unit::of(id, &asset);
        let holding = match selection.holder.map(|text| text.trim().parse::<Address>()).transpose()? {
            Some(holder) => Some((holder, api.holding(id, holder, Some(height)).await?.0)),
            None => None,
        };
        let listed =
            move |api: &Api| Ok(list::page(&recent::find(api, &Subject::Supply(id), before, PAGE_ROWS)?, None));
        let supply_changes = api.read(listed).await?;

        let held = v1::ListHoldersRequest { asset: id.0, after: selection.holders, limit: ROWS };
        let changed =
            v1::ListChangesRequest { asset: Some(id.0), after: selection.changes, limit: ROWS, ..Default::default() };
        let (held, changed) = tokio::join!(api.holders(held, None), api.changes(changed, None));
        Ok(html! {
            (details(unit, &asset))
            (card("Mints and burns", &supply_changes))
            (section("Holders", &held, |page| holders(unit, page)))
            (card("Find a holding", &lookup(unit, &asset, holding)))
            @if held.is_ok() { (section("Role and freeze changes", &changed, markup::changes)) }
        })
    };
    api.page("Asset", Box::pin(content)).await
}

fn details(unit: Unit, asset: &Asset) -> Markup {
    let Asset { issuer, definition, supply, .. } = asset;
    let roles = html! {
        dl .facts {
            dt { "Issuer" } dd { (full_account(*issuer)) }
            @for (role, holder) in named_roles(definition.roles) { dt { (label(role)) } dd { (full_account(holder)) } }
        }
    };
    html! {
        p .eyebrow { "Asset" }
        h1 { (markup::asset(unit)) (paused(asset)) }
        p .lead {
            "Anyone can reuse a code. Check the issuer, or "
            a href={ "/explorer/assets?code=" (definition.code) } { "list all assets with this code" } "."
        }
        dl .figures {
            (figure("Supply", &html! { (unit.amount(*supply).text()) }))
            (figure("Cap", &html! { (unit.amount(definition.cap).cap_text()) }))
            (figure("Decimals", &html! { (definition.decimals) }))
            (figure("Powers over holders", &html! { (powers_text(definition.powers)) }))
        }
        (card("Issuer and roles", &roles))
    }
}

fn lookup(unit: Unit, asset: &Asset, holding: Option<(Address, Holding)>) -> Markup {
    html! {
        form .fields action="#holding" {
            label .wide { "Address of a holder" input name="holder" type="search" required; }
            button .button { "Find" }
        }
        @if let Some((holder, holding)) = holding {
            dl .facts #holding {
                dt { "Holder" } dd { (full_account(holder)) }
                dt { "Balance" } dd {
                    (unit.amount(holding.balance).text()) " " (markup::standing(holding.allowed, holding.frozen))
                    @if asset.definition.powers.allowlist && !holding.allowed { " " span .badge.bad { "Not allowed" } }
                }
            }
        }
    }
}

fn holders(unit: Unit, page: &v1::ListHoldersResponse) -> Markup {
    let row = |v1::AssetHolder { address, balance, allowed, frozen }: &v1::AssetHolder| {
        let holder = address_in(address).map_or_default(full_account);
        [holder, markup::standing(*allowed, *frozen), html! { (unit.amount(*balance).text()) }]
    };
    html! {
        (table(["Holder", "Status", "Balance"], page.holders.iter().map(row)))
        (more("holders", &page.next))
        p .note { "Up to block " (grouped(page.height)) ", from the read model." }
    }
}
