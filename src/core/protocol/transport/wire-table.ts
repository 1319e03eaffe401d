/**
 * The wire table, which numbers the contracts that two hosts share, so that an encoded message can
 * name its contract by number. `contract-registry.ts` negotiates that set. Each frame (batch of
 * messages) carries the fingerprint of its table, so a number is never decoded with the wrong
 * table.
 */
import { assert, canonicalJson, sha256, utf8 } from '../../kernel/index.ts';
import type { Contract } from '../schemas/contract.ts';
import type { Refusal } from '../refusal.ts';
import { compileShape, type Shape } from './wire.ts';

export type Result<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly refusal: Refusal };

// Numbers have 16 bits, and 0 marks a contract that was not negotiated.
export const CONTRACTS_MAX = 0xffff;
export const FINGERPRINT_BYTES = 8;

/** A contract with its number, and the codec (`shape`) for its payloads. */
export interface WireEntry {
  readonly number: number;
  readonly contract: Contract;
  readonly shape: Shape;
}

export class WireTable {
  /** First eight bytes of the SHA-256 of all names and hashes, in order. */
  readonly fingerprint: Uint8Array;
  readonly #entries: readonly WireEntry[];
  readonly #byType: ReadonlyMap<string, WireEntry>;

  /** The order of `contracts` does not matter. Their types must be unique. */
  constructor(contracts: readonly Contract[]) {
    assert(
      contracts.length <= CONTRACTS_MAX,
      `a wire table holds at most ${CONTRACTS_MAX} contracts, not ${contracts.length}`,
    );
    const sorted = contracts.toSorted((a, b) => (a.type < b.type ? -1 : 1));
    this.#entries = sorted.map((contract, i) => entry(i + 1, contract));
    this.#byType = new Map(this.#entries.map((each) => [each.contract.type, each]));
    assert(this.#byType.size === sorted.length, 'a wire table holds each contract once');
    const text = canonicalJson(sorted.map(({ type, hash }) => [type, hash]));
    this.fingerprint = sha256(utf8(text)).subarray(0, FINGERPRINT_BYTES);
  }

  get size(): number {
    return this.#entries.length;
  }

  /** The entry with this type and hash. The same type with another hash is a different contract. */
  find(type: string, hash: string): WireEntry | undefined {
    const found = this.#byType.get(type);
    return found !== undefined && found.contract.hash === hash ? found : undefined;
  }

  at(number: number): WireEntry | undefined {
    return this.#entries[number - 1];
  }
}

function entry(number: number, contract: Contract): WireEntry {
  let shape: Shape | null = null;
  return {
    number,
    contract,
    get shape(): Shape {
      // Compiled lazily, because most hosts use few of their contracts.
      return (shape ??= compileShape(contract));
    },
  };
}
