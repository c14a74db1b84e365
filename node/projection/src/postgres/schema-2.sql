-- The highest protocol version that the proposer supported, which shows the validators that delay an upgrade. Null for
-- blocks written before this migration.
ALTER TABLE blocks ADD COLUMN signalled_version bigint;
