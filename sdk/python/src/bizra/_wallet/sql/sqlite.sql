-- The statements of a wallet's SQLite store. Parameters and results are text. Each statement is its own transaction.
-- It uses a rollback journal, because in WAL mode, SQLite before 3.51.3 can lose commits if processes share the file.

-- name: connect
PRAGMA busy_timeout = 10000;
PRAGMA journal_mode = TRUNCATE;
PRAGMA synchronous = FULL;
PRAGMA fullfsync = ON;

-- name: create
CREATE TABLE IF NOT EXISTS bizra_payments (
    id TEXT NOT NULL,
    account TEXT NOT NULL,
    sender TEXT NOT NULL,
    nonce INTEGER,
    revision INTEGER NOT NULL,
    open INTEGER NOT NULL,
    cost INTEGER NOT NULL,
    body TEXT NOT NULL,
    PRIMARY KEY (id, account),
    UNIQUE (sender, nonce)
);
CREATE INDEX IF NOT EXISTS bizra_payments_open ON bizra_payments (sender, nonce) WHERE open = 1;
CREATE TABLE IF NOT EXISTS bizra_wallet (one INTEGER PRIMARY KEY CHECK (one = 1), format TEXT NOT NULL, chain TEXT NOT NULL);

-- name: inspect
SELECT count(*) || '', '1', '' FROM sqlite_master WHERE name = 'bizra_wallet'

-- name: bind
INSERT INTO bizra_wallet VALUES (1, '1', $1) ON CONFLICT DO NOTHING

-- name: binding
SELECT format, chain FROM bizra_wallet

-- name: get
SELECT id, account, sender, nonce || '', revision || '', open || '', cost || '', body FROM bizra_payments
WHERE account = $1 AND id IN (SELECT value FROM json_each($2))

-- name: open
SELECT id, account, sender, nonce || '', revision || '', open || '', cost || '', body
FROM bizra_payments INDEXED BY bizra_payments_open WHERE sender = $1 AND open = 1 ORDER BY nonce LIMIT $2

-- name: from_nonce
SELECT id, account, sender, nonce || '', revision || '', open || '', cost || '', body FROM bizra_payments
WHERE sender = $1 AND nonce >= $2 ORDER BY nonce LIMIT $3

-- name: position
SELECT coalesce(max(nonce) + 1, $2) || '', coalesce(sum(cost), 0) || '', coalesce(max(open), 0) || ''
FROM bizra_payments WHERE sender = $1 AND nonce >= $2

-- name: next_nonce
SELECT coalesce(max(nonce) + 1, 0) || '' FROM bizra_payments WHERE sender = $1

-- name: first_unknown
SELECT ($2 + count(*)) || ''
FROM (SELECT nonce, row_number() OVER (ORDER BY nonce) AS place FROM bizra_payments WHERE sender = $1 AND nonce >= $2)
WHERE nonce = $2 + place - 1

-- name: insert
INSERT INTO bizra_payments
SELECT json_extract(value, '$.id'), json_extract(value, '$.account'), json_extract(value, '$.sender'),
    json_extract(value, '$.nonce'), json_extract(value, '$.revision'), json_extract(value, '$.open'),
    json_extract(value, '$.cost'), json_extract(value, '$.body')
FROM json_each($1)

-- name: update
UPDATE bizra_payments AS p
SET nonce = json_extract(value, '$.nonce'), revision = revision + 1, open = json_extract(value, '$.open'),
    cost = json_extract(value, '$.cost'), body = json_extract(value, '$.body')
FROM json_each($1)
WHERE p.id = json_extract(value, '$.id') AND p.account = json_extract(value, '$.account')
    AND p.revision = json_extract(value, '$.revision')
