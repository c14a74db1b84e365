//! `asset`: creates and manages issued assets. The queries are in [`shown`].

mod shown;

use bizra_transaction::{Address, AssetCode, AssetDefinition, AssetId, Instruction, Powers, Roles, SUPPLY_MAX};
use clap::{ArgGroup, Args, Subcommand, ValueEnum};

use super::submission::SubmissionArgs;
use super::termination::CliError;

/// Create, manage or show issued assets.
#[derive(Subcommand, Clone, Debug)]
pub enum AssetCommand {
    /// Create an asset, and print its number. The sender is its issuer, and holds every role that is not specified.
    Create(CreateArgs),
    /// Show an asset's issuer, supply, powers and roles.
    Show(shown::ShowArgs),
    /// List all assets.
    List(shown::ListArgs),
    /// Show an account's balance of an asset.
    Balance(shown::BalanceArgs),
    /// Issue new units, as the minter.
    Mint(CreditArgs),
    /// Destroy units that the minter holds, as the minter.
    Burn(AmountArgs),
    /// Stop all payments, mints and burns, as the administrator.
    Pause(AssetArgs),
    /// End a pause, as the administrator.
    Resume(AssetArgs),
    /// Add a holder to the allowlist, as the controller.
    Allow(HolderArgs),
    /// Remove a holder from the allowlist, as the controller.
    Disallow(HolderArgs),
    /// Stop a holder from sending and receiving, as the controller.
    Freeze(HolderArgs),
    /// End a holder's freeze, as the controller.
    Unfreeze(HolderArgs),
    /// Take funds from a holder, as the controller.
    Clawback(ClawbackArgs),
    /// Reassign roles, as the administrator.
    Roles(ReassignArgs),
}

/// What an asset's roles can do to its holders.
#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Power {
    Allowlist,
    Freeze,
    Clawback,
    Pause,
}

/// Arguments of `asset create`.
#[derive(Args, Clone, Debug)]
pub struct CreateArgs {
    /// Short name: 1 to 12 of A-Z and 0-9. Codes are not unique.
    #[arg(value_parser = |text: &str| AssetCode::new(text).ok_or("expected 1 to 12 of A-Z and 0-9"))]
    code: AssetCode,
    /// Decimal places for display, at most 18. With 2, an amount of 250 base units is shown as 2.50.
    #[arg(long, value_name = "COUNT")]
    decimals: u8,
    /// The highest supply, in base units.
    #[arg(long, value_name = "AMOUNT", default_value_t = SUPPLY_MAX, value_parser = base_units)]
    cap: u64,
    /// Comma-separated powers over holders. They cannot be added or removed later.
    #[arg(long, value_enum, value_delimiter = ',')]
    powers: Vec<Power>,
    #[command(flatten)]
    roles: RoleArgs,
    #[command(flatten)]
    submission: SubmissionArgs,
}

#[derive(Args, Clone, Debug)]
struct RoleArgs {
    /// The account that reassigns roles and pauses the asset.
    #[arg(long, value_name = "ADDRESS")]
    administrator: Option<Address>,
    /// The account that mints and burns.
    #[arg(long, value_name = "ADDRESS")]
    minter: Option<Address>,
    /// The account that allows and freezes holders, and claws funds back.
    #[arg(long, value_name = "ADDRESS")]
    controller: Option<Address>,
}

/// The asset that a command changes.
#[derive(Args, Clone, Debug)]
pub struct AssetArgs {
    /// Number of the asset.
    #[arg(value_parser = number)]
    asset: AssetId,
    /// Text attached to the transaction, at most 512 bytes.
    #[arg(long, default_value = "")]
    memo: String,
    #[command(flatten)]
    submission: SubmissionArgs,
}

/// An amount of an asset.
#[derive(Args, Clone, Debug)]
pub struct AmountArgs {
    /// Amount, in base units.
    #[arg(long, value_parser = base_units)]
    amount: u64,
    #[command(flatten)]
    target: AssetArgs,
}

/// An amount and its recipient.
#[derive(Args, Clone, Debug)]
pub struct CreditArgs {
    /// Address of the recipient.
    #[arg(long, value_name = "ADDRESS")]
    to: Address,
    #[command(flatten)]
    funds: AmountArgs,
}

/// The holding that a command changes.
#[derive(Args, Clone, Debug)]
pub struct HolderArgs {
    #[command(flatten)]
    target: AssetArgs,
    /// Address of the holder.
    holder: Address,
}

/// Arguments of `asset clawback`.
#[derive(Args, Clone, Debug)]
pub struct ClawbackArgs {
    #[command(flatten)]
    credit: CreditArgs,
    /// Address of the holder that loses the funds.
    holder: Address,
}

/// Arguments of `asset roles`.
#[derive(Args, Clone, Debug)]
#[command(group(ArgGroup::new("role").required(true).multiple(true).args(["administrator", "minter", "controller"])))]
pub struct ReassignArgs {
    #[command(flatten)]
    roles: RoleArgs,
    #[command(flatten)]
    target: AssetArgs,
}

impl AssetCommand {
    /// Runs the command.
    pub async fn run(self) -> Result<(), CliError> {
        let set_asset =
            |target: AssetArgs, roles, paused| (Instruction::SetAsset { asset: target.asset, roles, paused }, target);
        let set_holder = |HolderArgs { target, holder }, allowed, frozen| {
            (Instruction::SetHolder { asset: target.asset, holder, allowed, frozen }, target)
        };
        let (instruction, target) = match self {
            Self::Create(arguments) => return arguments.run().await,
            Self::Show(arguments) => return arguments.run().await,
            Self::List(arguments) => return arguments.run().await,
            Self::Balance(arguments) => return arguments.run().await,
            Self::Mint(CreditArgs { to, funds: AmountArgs { amount, target } }) => {
                (Instruction::Mint { asset: target.asset, recipient: to, amount }, target)
            }
            Self::Burn(AmountArgs { amount, target }) => (Instruction::Burn { asset: target.asset, amount }, target),
            Self::Pause(target) => set_asset(target, Roles::all(None), Some(true)),
            Self::Resume(target) => set_asset(target, Roles::all(None), Some(false)),
            Self::Allow(holder) => set_holder(holder, Some(true), None),
            Self::Disallow(holder) => set_holder(holder, Some(false), None),
            Self::Freeze(holder) => set_holder(holder, None, Some(true)),
            Self::Unfreeze(holder) => set_holder(holder, None, Some(false)),
            Self::Clawback(ClawbackArgs {
                credit: CreditArgs { to, funds: AmountArgs { amount, target } },
                holder,
            }) => (Instruction::Clawback { asset: target.asset, holder, recipient: to, amount }, target),
            Self::Roles(ReassignArgs { roles: RoleArgs { administrator, minter, controller }, target }) => {
                set_asset(target, Roles { administrator, minter, controller }, None)
            }
        };
        target.submission.perform(&|_| instruction.clone(), &target.memo).await
    }
}

impl CreateArgs {
    async fn run(self) -> Result<(), CliError> {
        let Self { code, decimals, cap, powers, roles, submission } = self;
        let [allowlist, freeze, clawback, pause] =
            [Power::Allowlist, Power::Freeze, Power::Clawback, Power::Pause].map(|power| powers.contains(&power));
        let powers = Powers { allowlist, freeze, clawback, pause };
        let create = |issuer| {
            let [administrator, minter, controller] =
                [roles.administrator, roles.minter, roles.controller].map(|role| role.unwrap_or(issuer));
            let roles = Roles { administrator, minter, controller };
            Instruction::CreateAsset(AssetDefinition { code, decimals, cap, powers, roles })
        };
        submission.perform(&create, "").await
    }
}

/// Parses the number of an asset.
pub(super) fn number(text: &str) -> Result<AssetId, &'static str> {
    text.parse().map(AssetId).map_err(|_| "expected the number that `asset list` shows, because codes are not unique")
}

/// Parses an amount.
pub(super) fn base_units(text: &str) -> Result<u64, &'static str> {
    text.parse().map_err(|_| "expected a whole number of base units below 2^64; with 2 decimals, write 2.50 as 250")
}

/// Names an asset for people. Any account can create an asset with any code, so a code never appears without its issuer.
pub(super) fn title(code: AssetCode, issuer: Address) -> String {
    format!("{code} issued by {}", issuer.to_bech32m())
}
