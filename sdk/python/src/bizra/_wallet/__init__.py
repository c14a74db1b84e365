"""The parts of `Wallet`. docs/development/wallet.md is their specification.

`intake` turns `calls` into records, and `delivery` and `replay` submit records. They exchange payments only through a
`store`, and share a `context`.
"""
