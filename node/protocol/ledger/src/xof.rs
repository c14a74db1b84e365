//! BLAKE3's extendable output for exactly one input block, computed eight output blocks at a time (ADR 0009).
//!
//! The `blake3` crate computes output blocks one at a time unless the CPU has AVX-512. The blocks differ only in their
//! counter, so each can use one SIMD lane. Names and constants follow the BLAKE3 specification, sections 2.2 and 2.6.

// A function that is not inlined is compiled without the CPU features detected at run time.
#![allow(clippy::inline_always)]

use blake3::BLOCK_LEN;
use fearless_simd::prelude::*;
use fearless_simd::{Level, dispatch, u32x8};

use crate::LATTICE_BYTES;

const WIDTH: usize = 8;
const ROUNDS: usize = 7;
const IV: [u32; 8] =
    [0x6a09_e667, 0xbb67_ae85, 0x3c6e_f372, 0xa54f_f53a, 0x510e_527f, 0x9b05_688c, 0x1f83_d9ab, 0x5be0_cd19];
const PERMUTATION: [usize; 16] = [2, 6, 3, 10, 7, 0, 4, 13, 1, 11, 12, 5, 9, 14, 15, 8];
/// `CHUNK_START`, `CHUNK_END` and `ROOT`, because the block is the whole input.
const FLAGS: u32 = 1 | 2 | 8;

/// The 16 state words, each with one lane per parallel compression.
type State<S> = [u32x8<S>; 16];

/// Whether this implementation is faster than the `blake3` crate, which computes 16 blocks at a time with AVX-512.
pub(crate) fn is_faster() -> bool {
    cfg_select! {
        target_arch = "x86_64" => !is_x86_feature_detected!("avx512vl"),
        _ => true,
    }
}

/// Fills `output` as `blake3::OutputReader::fill` does.
pub(crate) fn fill(input: &[u8; BLOCK_LEN], output: &mut [u8; LATTICE_BYTES]) {
    dispatch!(Level::new(), simd => fill_with(simd, input, output));
}

#[inline(always)]
fn fill_with<S: Simd>(simd: S, input: &[u8; BLOCK_LEN], output: &mut [u8; LATTICE_BYTES]) {
    let mut messages = [std::array::from_fn(|word| u32::from_le_bytes(input.as_chunks().0[word])); ROUNDS];
    for round in 1..ROUNDS {
        for (word, from) in PERMUTATION.into_iter().enumerate() {
            messages[round][word] = messages[round - 1][from];
        }
    }

    let mut counters = u32x8::from_slice(simd, &[0, 1, 2, 3, 4, 5, 6, 7]);
    for blocks in output.as_chunks_mut::<{ WIDTH * BLOCK_LEN }>().0 {
        let words = transpose(compress(simd, &messages, counters));
        for (bytes, words) in blocks.as_chunks_mut::<{ 4 * WIDTH }>().0.iter_mut().zip(words) {
            for (bytes, word) in bytes.as_chunks_mut().0.iter_mut().zip(words.as_slice()) {
                *bytes = word.to_le_bytes();
            }
        }
        counters += WIDTH as u32;
    }
}

#[inline(always)]
fn compress<S: Simd>(simd: S, messages: &[[u32; 16]; ROUNDS], counters: u32x8<S>) -> State<S> {
    let mut state = [counters; 16];
    for word in 0..12 {
        state[word] = u32x8::splat(simd, IV[word % 8]);
    }
    state[13] = u32x8::splat(simd, 0);
    state[14] = u32x8::splat(simd, BLOCK_LEN as u32);
    state[15] = u32x8::splat(simd, FLAGS);

    for message in messages {
        mix(&mut state, [0, 4, 8, 12], message[0], message[1]);
        mix(&mut state, [1, 5, 9, 13], message[2], message[3]);
        mix(&mut state, [2, 6, 10, 14], message[4], message[5]);
        mix(&mut state, [3, 7, 11, 15], message[6], message[7]);
        mix(&mut state, [0, 5, 10, 15], message[8], message[9]);
        mix(&mut state, [1, 6, 11, 12], message[10], message[11]);
        mix(&mut state, [2, 7, 8, 13], message[12], message[13]);
        mix(&mut state, [3, 4, 9, 14], message[14], message[15]);
    }

    for word in 0..8 {
        state[word] ^= state[word + 8];
        state[word + 8] ^= IV[word];
    }
    state
}

/// The quarter-round G.
#[inline(always)]
fn mix<S: Simd>(state: &mut State<S>, [a, b, c, d]: [usize; 4], first: u32, second: u32) {
    for (word, d_bits, b_bits) in [(first, 16, 12), (second, 8, 7)] {
        state[a] = state[a] + word + state[b];
        state[d] = rotate_right(state[d] ^ state[a], d_bits);
        state[c] += state[d];
        state[b] = rotate_right(state[b] ^ state[c], b_bits);
    }
}

#[inline(always)]
fn rotate_right<S: Simd>(words: u32x8<S>, bits: u32) -> u32x8<S> {
    words >> bits | words << (32 - bits)
}

/// Transposes from word-major to block-major order. A perfect shuffle rotates the bits of every index by one, and a
/// word index has four bits.
#[inline(always)]
fn transpose<S: Simd>(mut state: State<S>) -> State<S> {
    for _ in 0..4 {
        let before = state;
        for word in 0..8 {
            (state[2 * word], state[2 * word + 1]) = before[word].interleave(before[word + 8]);
        }
    }
    state
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn output_matches_the_blake3_crate_at_the_best_and_the_baseline_simd_level(input: [u8; BLOCK_LEN]) {
            let mut expected = [0; LATTICE_BYTES];
            blake3::Hasher::new().update(&input).finalize_xof().fill(&mut expected);
            let mut outputs = [[0; LATTICE_BYTES]; 2];
            fill(&input, &mut outputs[0]);
            dispatch!(Level::baseline(), simd => fill_with(simd, &input, &mut outputs[1]));
            prop_assert_eq!(outputs, [expected; 2]);
        }
    }
}
