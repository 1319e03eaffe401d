/**
 * Certifies memories of the `universal` scope when no consensus group is configured. Such a memory
 * is only a proposal until a quorum of voters (the hosts in `config.voters`) has signed it. A vote
 * is a public key and a signature.
 *
 * A single host signs its own proposals. With several voters, the coordination store decides which
 * of two competing facts wins, and the voters sign the winner. A signature covers a hash of the
 * memory's content (the `statement`), so an edited memory becomes a proposal again.
 */
import { memory } from '../../../../core/contracts/index.ts';
import { hex, type Json, sha256Hex } from '../../../../core/kernel/index.ts';
import type { ActivityOutcome } from '../../../../core/ports/index.ts';
import type { Crypto, KeyPair } from '../../../../core/protocol/index.ts';
import type { MemoryConfig } from '../config.ts';
import type { DerivationRules } from '../entries/entry-derivation.ts';
import { type MemoryPart, coordinationActivity, type Turn } from '../actor-part.ts';
import type { ScopeRegistry } from '../scopes/scope-registry.ts';

/** The size of the cache of signature checks. */
const CHECKED_MAX = 10_000;

/**
 * Returns a function that checks whether a statement has a quorum of valid votes. The function
 * caches its signature checks.
 *
 * Without configured voters, only this host's vote counts, unless `anyReplica` is set. That option
 * is for replicas that sync through a shared database: it accepts any replica's vote, so that each
 * new replica need not vote on every memory again.
 */
export function createQuorumCheck(
  config: Pick<MemoryConfig, 'voters' | 'quorum'>,
  ownKey: Uint8Array,
  anyReplica = false,
): DerivationRules['certified'] {
  const voters = new Set(config.voters.length === 0 ? [hex(ownKey)] : config.voters);
  const checked = new Map<string, boolean>();
  return (scope, statement, votes) => {
    const signers = new Set<string>();
    for (const vote of votes) {
      const [key, signature] = Array.isArray(vote) ? (vote as readonly unknown[]) : [];
      if (!(key instanceof Uint8Array) || !(signature instanceof Uint8Array)) continue;
      if (!voters.has(hex(key)) && !(anyReplica && config.voters.length === 0)) continue;
      const name = `${hex(statement)} ${hex(signature)} ${hex(key)}`;
      let isValid = checked.get(name);
      if (isValid === undefined) {
        isValid = scope.options.crypto.verify(key, statement, signature);
        if (checked.size >= CHECKED_MAX) checked.clear();
        checked.set(name, isValid);
      }
      if (isValid) signers.add(hex(key));
    }
    return signers.size >= config.quorum;
  };
}

/** The part of the memory actor that casts this host's votes. */
export class Certificates implements MemoryPart {
  readonly name = 'certificate';
  readonly handles: readonly [] = [];
  readonly #scopes: ScopeRegistry;
  readonly #config: MemoryConfig;
  readonly #crypto: Crypto;
  readonly #keys: KeyPair;
  /** Activity keys of the coordination store requests in flight. */
  readonly #inFlight: Set<string> = new Set();

  constructor(scopes: ScopeRegistry, config: MemoryConfig, primitives: Crypto, keys: KeyPair) {
    this.#scopes = scopes;
    this.#config = config;
    this.#crypto = primitives;
    this.#keys = keys;
  }

  /**
   * Schedules a vote on each new proposal. Voting in a later turn means that the voter signs what
   * has been stored by then.
   */
  changed(
    { engrams }: { readonly engrams: readonly memory.EngramRecord[] },
    turn: Turn | null,
  ): void {
    const { voters } = this.#config;
    if (turn === null || (voters.length > 0 && !voters.includes(hex(this.#keys.publicKey)))) return;
    for (const { id, proposed } of engrams) {
      if (proposed) turn.out.timer(`${this.name}/${id}`, turn.now);
    }
  }

  timer(key: string, turn: Turn): void {
    const id = key.slice(this.name.length + 1);
    const entry = this.#scopes.findByEntryId(id)?.read(id) ?? null;
    // An author shown as `key/...` means that the signing key may not use the name it claimed.
    // Never vote for such a memory.
    if (entry?.proposed !== true || entry.author.startsWith('key/')) return;
    // The arbiter `ledger` means that this host decides alone, without the coordination store.
    if (this.#config.arbiter === 'ledger') return this.#vote(id, turn);
    if (this.#inFlight.has(key)) return;
    this.#inFlight.add(key);
    // Of two facts with the same subject and relation, the first one written to the coordination
    // store wins.
    const question = entry.subject === null ? id : `${entry.subject}/${entry.relation ?? ''}`;
    turn.out.perform(
      key,
      coordinationActivity({ key: `memory/universal/${sha256Hex(question)}`, value: id }, turn.now),
    );
  }

  outcome(key: string, outcome: ActivityOutcome, turn: Turn): void {
    const id = key.slice(this.name.length + 1);
    this.#inFlight.delete(key);
    if (outcome.status === 'done') {
      if (outcome.value === id) this.#vote(id, turn);
    } else if (outcome.status !== 'cancelled') {
      turn.out.timer(key, turn.now + 60_000);
    }
  }

  #vote(id: string, { now, out }: Turn): void {
    const scope = this.#scopes.getForWrite('universal', out);
    const statement = scope.statement(id);
    if (statement === null) return;
    const signature = this.#crypto.sign(this.#keys.secretKey, statement);
    scope.change(id, [{ field: 'votes', add: [this.#keys.publicKey, signature] }], now);
    out.audit({
      kind: 'decision',
      body: { memory: 'certified', id, statement: hex(statement) } satisfies Json,
    });
  }
}
