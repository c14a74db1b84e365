//! Merkle trees over lists, and inclusion proofs (H2). The tree follows RFC 6962: leaves and inner nodes have separate
//! domains, a node without a sibling moves up unchanged, and the root of an empty list is the hash of the empty string.

use bizra_simplex::types::Digest;
use ring::digest::{Context, SHA256};

const LEAF: [u8; 1] = [0];
const NODE: [u8; 1] = [1];

fn hash(parts: &[&[u8]]) -> Digest {
    let mut hash = Context::new(&SHA256);
    for part in parts {
        hash.update(part);
    }
    let mut digest = Digest::default();
    digest.0.copy_from_slice(hash.finish().as_ref());
    digest
}

/// Hash of a leaf's content.
pub fn leaf(content: &[u8]) -> Digest {
    hash(&[&LEAF, content])
}

fn node(left: &Digest, right: &Digest) -> Digest {
    hash(&[&NODE, &left.0, &right.0])
}

/// Computes the next level toward the root.
fn parents(level: &[Digest]) -> Vec<Digest> {
    level.chunks(2).map(parent).collect()
}

fn parent(children: &[Digest]) -> Digest {
    match children {
        [left, right] => node(left, right),
        lone => lone.first().copied().unwrap_or_default(),
    }
}

/// Root over leaf hashes.
pub fn root(leaves: &[Digest]) -> Digest {
    if leaves.is_empty() {
        return hash(&[]);
    }
    let mut level = leaves.to_vec();
    while level.len() > 1 {
        level = parents(&level);
    }
    level.pop().unwrap_or_default()
}

/// All levels of a tree below its root, from which any number of paths can be read.
#[derive(Debug)]
pub struct Tree(Vec<Vec<Digest>>);

impl Tree {
    /// Builds the tree over leaf hashes.
    pub fn new(leaves: Vec<Digest>) -> Self {
        let next = |level: &Vec<Digest>| (level.len() > 2).then(|| parents(level));
        Self(std::iter::successors(Some(leaves), next).collect())
    }

    /// The siblings from a leaf up to the root; `None` if there is no such leaf.
    pub fn path(&self, index: usize) -> Option<Vec<Digest>> {
        self.0.first()?.get(index)?;
        let sibling = |(depth, level): (usize, &Vec<Digest>)| level.get((index >> depth) ^ 1).copied();
        Some(self.0.iter().enumerate().filter_map(sibling).collect())
    }
}

/// Computes the root that a path leads to from leaf `index` of `count`. Returns `None` if the path has the wrong length
/// for such a tree. Never panics.
pub fn climb(leaf: Digest, mut index: u64, count: u64, path: &[Digest]) -> Option<Digest> {
    if index >= count {
        return None;
    }

    let mut hash = leaf;
    let mut last = count - 1;
    let mut siblings = path.iter();
    while last > 0 {
        if index % 2 == 1 {
            hash = node(siblings.next()?, &hash);
        } else if index < last {
            hash = node(&hash, siblings.next()?);
        }
        index /= 2;
        last /= 2;
    }
    siblings.next().is_none().then_some(hash)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn leaves(count: u8) -> Vec<Digest> {
        (0..count).map(|number| leaf(&[number])).collect()
    }

    #[test]
    fn roots_are_those_of_rfc_6962() {
        // The test vectors of Certificate Transparency: no leaf, one empty leaf, and the leaves "" and "00".
        let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        let one = "6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d";
        let two = "fac54203e7cc696cf0dfcb42c92a1d9dbaf70ad9e621f4bd8d98662f00e3c125";
        assert_eq!(root(&[]).to_string(), empty);
        assert_eq!(root(&[leaf(&[])]).to_string(), one);
        assert_eq!(root(&[leaf(&[]), leaf(&[0])]).to_string(), two);
    }

    #[test]
    fn every_leaf_is_proven_and_nothing_else_is() {
        for count in 1..40 {
            let leaves = leaves(count);
            let root = root(&leaves);
            let tree = Tree::new(leaves.clone());
            for index in 0..count {
                let steps = tree.path(usize::from(index)).unwrap();
                let leads = |leaf, index: u8, count: u8, path: &[Digest]| {
                    climb(leaf, index.into(), count.into(), path) == Some(root)
                };
                assert!(leads(leaves[usize::from(index)], index, count, &steps));
                assert!(!leads(leaf(b"other"), index, count, &steps));
                assert!(count == 1 || !leads(leaves[usize::from(index)], index ^ 1, count, &steps));
                assert!(!leads(leaves[usize::from(index)], index, count, &[&steps[..], &[root]].concat()));
                assert!(steps.is_empty() || !leads(leaves[usize::from(index)], index, count, &steps[1..]));
            }
            assert!(tree.path(usize::from(count)).is_none());
        }
    }
}
