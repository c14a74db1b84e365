-- Statements and the trail of changes. This migration reads no history; the writer fills `movements` afterward.

-- Null for an event of the block itself, and for rows written before this migration.
ALTER TABLE registry_events ADD COLUMN transaction_index integer;

-- Every applied payment, mint, burn and clawback, in either transaction format.
CREATE VIEW payments AS
SELECT height, index, 0::smallint AS action, 0::bigint AS asset,
    -- A query's own condition may be evaluated first, and a failed transfer can have any amount.
    CASE WHEN failure IS NULL THEN amount::bigint END AS amount,
    'Pay'::text AS kind, sender AS party, sender AS payer, recipient
FROM transactions WHERE kind = 'Transfer' AND failure IS NULL
UNION ALL
SELECT height, index, action, asset, amount, kind, party, payer, recipient FROM asset_movements m
-- A single payment of the coin by the sender is in both tables.
WHERE asset > 0 OR action > 0
    OR (SELECT kind FROM transactions t WHERE t.height = m.height AND t.index = m.index) <> 'Transfer';

-- One row for each change of a balance. Rows are dropped with their transactions.
CREATE TABLE movements (
    height bigint NOT NULL,
    index integer NOT NULL,
    -- Orders the movements of one transaction.
    step smallint NOT NULL,
    asset bigint NOT NULL,
    -- Negative for a debit.
    amount bigint NOT NULL,
    -- After the movement.
    balance bigint NOT NULL,
    account bytea NOT NULL,
    kind text NOT NULL,
    counterparty bytea,
    PRIMARY KEY (account, asset, height, index, step)
) PARTITION BY RANGE (height);
CREATE TABLE movements_0 PARTITION OF movements FOR VALUES FROM (0) TO (100000);

-- One row for each role, setting or key list that an action set. Rows are dropped with their transactions.
CREATE TABLE changes (
    height bigint NOT NULL,
    index integer NOT NULL,
    step smallint NOT NULL,
    asset bigint,
    kind text NOT NULL,
    -- The account that acted, and the account that was affected.
    party bytea NOT NULL,
    account bytea,
    threshold smallint,
    keys bytea[]
) PARTITION BY RANGE (height);
CREATE INDEX changes_of_asset ON changes (asset, height, index, step);
CREATE INDEX changes_of_account ON changes (account, height, index, step);

CREATE TABLE statement_progress (
    one boolean PRIMARY KEY DEFAULT true CHECK (one),
    genesis_time timestamptz NOT NULL,
    -- The last block written with movements. An earlier release advances only the watermark.
    height bigint NOT NULL DEFAULT 0,
    changes_from_height bigint NOT NULL DEFAULT 0
);

-- Blocks that an earlier release wrote, before the upgrade or during a rollback, and that still lack movements.
CREATE TABLE movement_gaps (
    first_height bigint PRIMARY KEY,
    last_height bigint NOT NULL
);

-- The heights from which `movements` and `changes` are complete.
CREATE VIEW coverage AS
SELECT w.height, oldest_height, genesis_time,
    greatest(oldest_height, after_foreign, (SELECT max(last_height) + 1 FROM movement_gaps)) AS movements_from_height,
    greatest(oldest_height, after_foreign, changes_from_height) AS changes_from_height
FROM watermark w, statement_progress p,
    LATERAL (SELECT CASE WHEN p.height < w.height THEN w.height + 1 END AS after_foreign) foreign_writes;

CREATE VIEW statements AS
SELECT m.*, t.id AS transaction_id, t.memo,
    coalesce((SELECT time FROM blocks b WHERE b.height = m.height), (SELECT genesis_time FROM statement_progress)) AS time
FROM movements m
LEFT JOIN LATERAL (SELECT id, memo FROM transactions WHERE height = m.height AND index = m.index LIMIT 1) t ON true;

CREATE VIEW holders AS SELECT * FROM holdings WHERE balance > 0 OR allowed OR frozen;

-- The balance after a block. It needs only later movements, so it is correct after pruning. The planner inlines this
-- function, and the caller's search path selects the generation.
CREATE OR REPLACE FUNCTION bizra.unchecked_balance_at(bytea, bigint, bigint) RETURNS TABLE (balance bigint)
LANGUAGE sql STABLE AS $$
    SELECT coalesce(CASE WHEN updated_height > $3 THEN (
        SELECT m.balance - m.amount FROM movements m WHERE m.account = $1 AND m.asset = $2 AND m.height > $3
        ORDER BY m.height, m.index, m.step LIMIT 1
    ) END, latest.balance)
    FROM (
        SELECT balance, updated_height FROM accounts WHERE $2 = 0 AND address = $1
        UNION ALL SELECT balance, updated_height FROM (
            -- For an equality, the planner may choose the index on `address`, and read all of the account's holdings.
            SELECT * FROM holdings WHERE (asset, address) >= ($2, $1) ORDER BY asset, address LIMIT 1
        ) nearest WHERE $2 > 0 AND asset = $2 AND address = $1
    ) latest LIMIT 1
$$;

-- The same for readers: null if the read model does not cover the height.
CREATE OR REPLACE FUNCTION bizra.balance_at(account bytea, asset bigint, height bigint) RETURNS bigint
LANGUAGE plpgsql STABLE STRICT SET search_path = bizra, pg_temp AS $$
BEGIN
    RETURN (
        SELECT coalesce((SELECT balance FROM bizra.unchecked_balance_at($1, $2, $3)), 0)
        FROM coverage c WHERE $3 BETWEEN c.movements_from_height - 1 AND c.height
    );
END $$;

-- The last written block before a time, or -1. Block times never decrease, so a binary search replaces an index.
CREATE OR REPLACE FUNCTION bizra.height_before(timestamptz) RETURNS bigint LANGUAGE plpgsql STABLE STRICT AS $$
DECLARE
    low bigint := 0;
    high bigint := (SELECT height FROM bizra.watermark);
    middle bigint;
BEGIN
    IF $1 <= (SELECT genesis_time FROM bizra.coverage) THEN
        RETURN -1;
    END IF;
    WHILE low < high LOOP
        middle := (low + high + 1) / 2;
        IF (SELECT time FROM bizra.blocks WHERE height = middle) < $1 THEN
            low := middle;
        ELSE
            high := middle - 1;
        END IF;
    END LOOP;
    RETURN low;
END $$;
