-- Two consumers that start at the same time must not both create the tables.
SELECT pg_advisory_xact_lock(hashtext('billing schema'));

-- The position in Tally's changes. It has one row, which is empty before the first page.
CREATE TABLE IF NOT EXISTS progress (
    single boolean PRIMARY KEY DEFAULT true CHECK (single),
    cursor text NOT NULL
);
INSERT INTO progress (cursor) VALUES ('') ON CONFLICT DO NOTHING;

CREATE TABLE IF NOT EXISTS usage (
    customer text,
    meter    text,
    hour     timestamptz,
    amount   numeric NOT NULL,
    PRIMARY KEY (customer, meter, hour)
);

-- The changes behind each total. id is the ID of once, or NULL if the change had none.
CREATE TABLE IF NOT EXISTS events (
    customer text NOT NULL,
    meter    text NOT NULL,
    id       text,
    time     timestamptz NOT NULL,
    amount   numeric NOT NULL
);
CREATE INDEX IF NOT EXISTS events_of_customer ON events (customer, time);

-- Your application fills this table.
CREATE TABLE IF NOT EXISTS quotas (
    customer text,
    meter    text,
    quota    bigint NOT NULL,
    PRIMARY KEY (customer, meter)
);

-- Notices that the webhook has not accepted yet.
CREATE TABLE IF NOT EXISTS outbox (
    id       text PRIMARY KEY,
    notice   jsonb NOT NULL,
    attempts integer NOT NULL DEFAULT 0,
    due      timestamptz NOT NULL DEFAULT now()
);
