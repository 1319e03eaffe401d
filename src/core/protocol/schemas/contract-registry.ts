/**
 * The contracts that a host knows, by type and by *wire number*: the small integer that stands for
 * a contract in encoded messages. A wire number is never reassigned.
 *
 * The registry also compares its contracts with the list that a peer sends when two hosts connect.
 * It does no I/O: the host exchanges the lists and handles messages with unknown contracts.
 */
import { assert } from '../../kernel/index.ts';
import type { Contract } from './contract.ts';
import type { Refusal } from '../refusal.ts';

/** How a host describes a contract to a peer during the handshake. */
export interface ContractIdentity {
  /** `domain.kind.name.vN`. */
  readonly type: string;
  readonly minor: number;
  readonly hash: string;
  /** The wire number that the announcing host uses for the contract on this connection. */
  readonly number: number;
}

/**
 * How this host reads one of the peer's contracts. `same`: the schemas are identical. `projected`:
 * the minor versions differ, so unknown fields are dropped. `unknown`: its messages become dead
 * letters.
 */
export type ContractMatch =
  | { readonly how: 'same' | 'projected'; readonly contract: Contract }
  | { readonly how: 'unknown'; readonly refusal: Refusal };

export type ContractNegotiation =
  /** `byNumber` says how to read each of the peer's contracts, by the peer's wire number. */
  | { readonly ok: true; readonly byNumber: ReadonlyMap<number, ContractMatch> }
  | { readonly ok: false; readonly refusal: Refusal };

/** A wire number is encoded in 16 bits. */
export const CONTRACT_NUMBER_MAX = 65_535;
/**
 * Lower numbers are reserved for built-in contracts. User contracts are numbered from here in order
 * of registration.
 */
export const FLEET_CONTRACTS_FROM = 4096;
const HASH = /^[0-9a-f]{64}$/;
const TYPE = /^([a-z][a-z0-9-]*\.[a-z]+\.[a-z][a-z0-9-]*)\.v([1-9][0-9]{0,8})$/;

export class ContractRegistry {
  readonly #byType = new Map<string, Contract>();
  readonly #byNumber = new Map<number, Contract>();
  readonly #numbers = new Map<string, number>();
  #nextNumber = FLEET_CONTRACTS_FROM;

  /**
   * Registers a contract. Adding the same one again has no effect. Throws `InvariantError` if a
   * different contract has its type or number.
   */
  add(contract: Contract, number?: number): void {
    const known = this.#byType.get(contract.type);
    if (known !== undefined) {
      const same = known.hash === contract.hash && known.minor === contract.minor;
      assert(
        same,
        `${contract.type} is already registered with hash ${known.hash.slice(0, 12)}, not ${contract.hash.slice(0, 12)}: raise minor`,
      );
      const wireNumber = this.#numbers.get(contract.type);
      assert(
        number === undefined || number === wireNumber,
        `${contract.type} has the number ${wireNumber}, not ${number}`,
      );
      return;
    }
    const at = number ?? this.#nextNumber;
    assert(
      Number.isInteger(at) && at >= 1 && at <= CONTRACT_NUMBER_MAX,
      `${contract.type}: ${at} is not a valid contract number`,
    );
    const holder = this.#byNumber.get(at);
    assert(holder === undefined, `the number ${at} of ${contract.type} belongs to ${holder?.type}`);
    this.#byType.set(contract.type, contract);
    this.#byNumber.set(at, contract);
    this.#numbers.set(contract.type, at);
    while (this.#byNumber.has(this.#nextNumber)) this.#nextNumber += 1;
  }

  get(type: string): Contract | undefined {
    return this.#byType.get(type);
  }

  byNumber(number: number): Contract | undefined {
    return this.#byNumber.get(number);
  }

  numberOf(type: string): number | undefined {
    return this.#numbers.get(type);
  }

  /** All contracts, ordered by number. */
  list(): readonly Contract[] {
    return [...this.#byNumber].toSorted(([a], [b]) => a - b).map(([, contract]) => contract);
  }

  identities(): readonly ContractIdentity[] {
    return this.list().map(({ type, minor, hash }) => ({
      type,
      minor,
      hash,
      number: this.#numbers.get(type)!,
    }));
  }

  /**
   * Compares a peer's contract list with this registry, and decides how to read each of the peer's
   * contracts. The whole list is rejected if it is malformed. It is also rejected if the same
   * version of a contract has different hashes, because the hosts could then misread each other's
   * messages.
   */
  meet(peerContracts: readonly ContractIdentity[]): ContractNegotiation {
    const byNumber = new Map<number, ContractMatch>();
    const seen = new Set<string>();
    for (const { type, minor, hash, number } of peerContracts) {
      const wellFormed =
        TYPE.test(type) &&
        HASH.test(hash) &&
        Number.isSafeInteger(minor) &&
        minor >= 0 &&
        Number.isInteger(number);
      if (
        !wellFormed ||
        number < 1 ||
        number > CONTRACT_NUMBER_MAX ||
        byNumber.has(number) ||
        seen.has(type)
      ) {
        return refuse(
          `the contract list has a duplicate or invalid entry for ${JSON.stringify(type).slice(0, 100)} (number ${number})`,
        );
      }
      seen.add(type);
      const own = this.#byType.get(type);
      if (own === undefined) {
        byNumber.set(number, { how: 'unknown', refusal: this.unknown(type) });
      } else if (own.hash === hash && own.minor === minor) {
        byNumber.set(number, { how: 'same', contract: own });
      } else if (own.minor !== minor) {
        byNumber.set(number, { how: 'projected', contract: own });
      } else {
        const detail = `${type} minor ${minor} has hash ${own.hash.slice(0, 12)} on this host and ${hash.slice(0, 12)} on the other`;
        return refuse(
          `${detail}: the contract changed without a new version; run skein contracts check to see which version it needs`,
        );
      }
    }
    return { ok: true, byNumber };
  }

  /**
   * Builds the refusal for a message of an unregistered type. If this host knows other major
   * versions of the contract, the refusal lists them.
   */
  unknown(type: string): Refusal {
    const name = TYPE.exec(type)?.[1];
    const others =
      name === undefined ? [] : this.list().filter((each) => each.type.startsWith(`${name}.v`));
    const known = others.map((each) => `v${each.version}`).join(', ');
    const detail =
      known === ''
        ? `unknown contract ${type.slice(0, 200)}: register it, or do not send it to this host`
        : `this host does not know ${type}, only ${known}: send one of those, or upgrade this host`;
    return { reason: 'unknown-contract', detail };
  }
}

function refuse(detail: string): { readonly ok: false; readonly refusal: Refusal } {
  return { ok: false, refusal: { reason: 'invalid', detail } };
}
