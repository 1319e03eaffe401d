/**
 * Universal memories count once they are agreed to; before, they are somebody's proposal. Where one host stands alone its durable
 * ledger is the agreement. Where several do, the register decides which of two answers to a question is the one, and enough voters
 * sign what it says; a signature is over the words, so that another wording is a proposal again.
 */
import { memory } from '../../../core/contracts/index.ts';
import { hex, type Json, sha256Hex } from '../../../core/kernel/index.ts';
import type { Outcome } from '../../../core/ports/index.ts';
import type { Crypto, KeyPair } from '../../../core/protocol/index.ts';
import type { MemoryConfig } from './config.ts';
import type { Reading } from './engram.ts';
import { type Part, register, type Turn } from './part.ts';
import type { Scopes } from './scopes.ts';

const CHECKED_MAX = 10_000;

/** Whether a statement has the votes that these rules ask for; signatures are checked once. `anyReplica`: without voters, any
 *  replica's vote counts, or each new replica of a shared store would add one to every memory. */
export function certifier(
  config: Pick<MemoryConfig, 'voters' | 'quorum'>,
  own: Uint8Array,
  anyReplica = false,
): Reading['certified'] {
  const voters = new Set(config.voters.length === 0 ? [hex(own)] : config.voters);
  const checked = new Map<string, boolean>();
  return (scope, statement, votes) => {
    const agreed = new Set<string>();
    for (const vote of votes) {
      const [key, signature] = Array.isArray(vote) ? (vote as readonly unknown[]) : [];
      if (!(key instanceof Uint8Array) || !(signature instanceof Uint8Array)) continue;
      if (!voters.has(hex(key)) && !(anyReplica && config.voters.length === 0)) continue;
      const name = `${hex(statement)} ${hex(signature)} ${hex(key)}`;
      let holds = checked.get(name);
      if (holds === undefined) {
        holds = scope.options.crypto.verify(key, statement, signature);
        if (checked.size >= CHECKED_MAX) checked.clear();
        checked.set(name, holds);
      }
      if (holds) agreed.add(hex(key));
    }
    return agreed.size >= config.quorum;
  };
}

export class Certificates implements Part {
  readonly name = 'certificate';
  readonly handles: readonly [] = [];
  readonly #scopes: Scopes;
  readonly #config: MemoryConfig;
  readonly #crypto: Crypto;
  readonly #keys: KeyPair;
  /** What the register is asked about. */
  readonly #asked: Set<string> = new Set();

  constructor(scopes: Scopes, config: MemoryConfig, primitives: Crypto, keys: KeyPair) {
    this.#scopes = scopes;
    this.#config = config;
    this.#crypto = primitives;
    this.#keys = keys;
  }

  /** Each voter looks at every proposal once; what is durable by then is what it signs. */
  changed({ engrams }: { readonly engrams: readonly memory.EngramRecord[] }, turn: Turn | null): void {
    const { voters } = this.#config;
    if (turn === null || (voters.length > 0 && !voters.includes(hex(this.#keys.publicKey)))) return;
    for (const { id, proposed } of engrams) if (proposed) turn.out.timer(`${this.name}/${id}`, turn.now);
  }

  timer(key: string, turn: Turn): void {
    const id = key.slice(this.name.length + 1);
    const engram = this.#scopes.of(id)?.read(id) ?? null;
    // Nobody agrees to words in a name that is not their author's.
    if (engram?.proposed !== true || engram.author.startsWith('key/')) return;
    if (this.#config.arbiter === 'ledger') return this.#vote(id, turn);
    if (this.#asked.has(key)) return;
    this.#asked.add(key);
    // Two answers to one question: the first in the register is the one.
    const question = engram.subject === null ? id : `${engram.subject}/${engram.relation ?? ''}`;
    turn.out.perform(key, register({ key: `memory/universal/${sha256Hex(question)}`, value: id }, turn.now));
  }

  outcome(key: string, outcome: Outcome, turn: Turn): void {
    const id = key.slice(this.name.length + 1);
    this.#asked.delete(key);
    if (outcome.status === 'done') {
      if (outcome.value === id) this.#vote(id, turn);
    } else if (outcome.status !== 'cancelled') turn.out.timer(key, turn.now + 60_000);
  }

  #vote(id: string, { now, out }: Turn): void {
    const scope = this.#scopes.use('universal', out);
    const statement = scope.statement(id);
    if (statement === null) return;
    const signature = this.#crypto.sign(this.#keys.secretKey, statement);
    scope.change(id, [{ field: 'votes', add: [this.#keys.publicKey, signature] }], now);
    out.audit({ kind: 'decision', body: { memory: 'certified', id, statement: hex(statement) } satisfies Json });
  }
}
