-- Issued assets, atomic transactions and account keys. Amounts are in base units.

-- The index, from 0, of the action that made an atomic transaction fail; otherwise null.
ALTER TABLE transactions ADD COLUMN failed_action smallint;

CREATE TABLE assets (
    -- The asset's number, from 1.
    asset bigint PRIMARY KEY,
    issuer bytea NOT NULL,
    -- Codes are not unique.
    code text NOT NULL,
    decimals smallint NOT NULL,
    cap bigint NOT NULL,
    has_allowlist boolean NOT NULL,
    can_freeze boolean NOT NULL,
    can_claw_back boolean NOT NULL,
    can_pause boolean NOT NULL,
    administrator bytea NOT NULL,
    minter bytea NOT NULL,
    controller bytea NOT NULL,
    -- Minted minus burned, which equals the sum of the holdings.
    supply bigint NOT NULL DEFAULT 0,
    paused boolean NOT NULL DEFAULT false,
    created_height bigint NOT NULL,
    updated_height bigint NOT NULL
);

-- Balances of issued assets. Balances of the coin are in `accounts`.
CREATE TABLE holdings (
    asset bigint NOT NULL,
    address bytea NOT NULL,
    balance bigint NOT NULL,
    allowed boolean NOT NULL DEFAULT false,
    frozen boolean NOT NULL DEFAULT false,
    updated_height bigint NOT NULL,
    PRIMARY KEY (asset, address)
) WITH (fillfactor = 80);
CREATE INDEX holdings_of_address ON holdings (address);

-- One row for each action of an applied atomic transaction that moves funds. Rows are dropped with their transactions.
CREATE TABLE asset_movements (
    -- Height and index identify the row in `transactions`.
    height bigint NOT NULL,
    index integer NOT NULL,
    action smallint NOT NULL,
    -- 0 is the coin.
    asset bigint NOT NULL,
    amount bigint NOT NULL,
    -- Pay, Mint, Burn or Clawback.
    kind text NOT NULL,
    -- The account that acted: the payer, the minter or the controller.
    party bytea NOT NULL,
    -- The account that was debited; null for a mint.
    payer bytea,
    -- The account that was credited; null for a burn.
    recipient bytea,
    PRIMARY KEY (height, index, action)
) PARTITION BY RANGE (height);

-- The current keys of the accounts that have set any. The only key of any other account is its address.
CREATE TABLE account_keys (
    address bytea PRIMARY KEY,
    threshold smallint NOT NULL,
    keys bytea[] NOT NULL,
    updated_height bigint NOT NULL
);
