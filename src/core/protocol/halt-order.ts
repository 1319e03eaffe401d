/**
 * Orders to halt, to resume, to take the next stage of a resume, and to change who may say so: their form and their signatures.
 * An order is signed with its epoch, so a copy of an old one says again what was said then and nothing else. What orders add up
 * to is in halt-log.ts.
 */
import { HALT_MODES, type HaltLevel } from './halt-levels.ts';
import { canonicalJson, hex, type Millis, utf8 } from '../kernel/index.ts';
import type { Signer } from './keys.ts';

export type { HaltLevel };

/** What may go after a resume, in percent of what was halted. */
export const RESUME_STAGES: readonly number[] = [10, 50, 100];
/** How long a signed resume may wait to be written, and for the others who have to confirm it: they looked at the state of then. */
export const RESUME_LIFE: Millis = 15 * 60_000;
/** What a halt may name. `run/12`, `agent/a17`, `venue/x`; `global` is everything that shares the record. */
export const HALT_SCOPES: readonly string[] = 'run sector cluster host agent strategy venue symbol client room mesh'.split(' ');
/** A signer of this role halts and takes stages, and counts for no resume: a host that halts by rule. */
export const HALTS_ONLY = 'halt';
/** In place of a public key: every key may sign in this role. Only a cluster's log has it, where the database decides who can write. */
export const ANY_KEY: string = '0'.repeat(64);
const TEXT_MAX = 1024;
const SIGNERS_MAX = 64;

export type HaltOrder = {
  readonly epoch: number;
  /** `global`, `run/12`, `agent/a17`, `venue/x`. */
  readonly scope: string;
  /** operators: from now on others may sign; takes what a resume takes. follow: the halts of another record hold here as well, or,
   *  without `authority`, no longer; that takes what a resume takes. relay: the next order of that record. */
  readonly kind: 'halt' | 'resume' | 'stage' | 'operators' | 'follow' | 'relay';
  /** Of a halt; null with the others. */
  readonly level: HaltLevel | null;
  /** Epoch of the halt that a resume or a stage is about; null with a halt. */
  readonly names: number | null;
  /** Percent that may go: with a resume the first stage, with a stage the next one, with a halt 0. */
  readonly share: number;
  readonly by: string;
  readonly reason: string;
  readonly at: Millis;
  /** The machine it was signed on; left out where that is not known. */
  readonly from?: string;
  /** Of `operators`; of `follow` who could sign there at first. */
  readonly authority?: HaltAuthority;
  /** Of `relay`: as it was signed there. */
  readonly relayed?: SignedHaltOrder;
};

export interface HaltSignature {
  readonly role: string;
  /** Hexadecimal. */
  readonly publicKey: string;
  readonly signature: string;
}

export interface SignedHaltOrder {
  readonly order: HaltOrder;
  readonly signatures: readonly HaltSignature[];
}

export type HaltAuthority = {
  readonly signers: readonly { readonly role: string; readonly publicKey: string }[];
  /** m: people of different roles who end a halt. */
  readonly resumeNeeds: number;
};

export function signHaltOrder(order: HaltOrder, role: string, key: Signer): HaltSignature {
  return { role, publicKey: hex(key.publicKey), signature: hex(key.sign('halt-order', orderBytes(order))) };
}

/** The roles in which a key may sign. */
export function rolesOf(signers: HaltAuthority['signers'], key: string): string[] {
  return signers.filter(({ publicKey }) => publicKey === key || publicKey === ANY_KEY).map(({ role }) => role);
}

export function haltId(epoch: number): string {
  return `halt/${epoch}`;
}

/** The epoch that `halt/7` names; null when it is no name of a halt. */
export function haltEpoch(word: string): number | null {
  const digits = /^halt\/([1-9]\d{0,14})$/.exec(word)?.[1];
  return digits === undefined ? null : Number(digits);
}

/** What keeps this from being an order at all; null: its form is sound. */
export function orderProblem({
  epoch,
  scope,
  kind,
  level,
  names,
  share,
  by,
  reason,
  at,
  from = '',
  authority,
  relayed,
}: HaltOrder): string | null {
  const texts = [by, reason, from].every((text) => typeof text === 'string' && text.length <= TEXT_MAX);
  if (!texts || typeof scope !== 'string' || !isHaltScope(scope))
    return 'a halt order needs an author, a reason and a scope such as global or run/12';
  if (!Number.isSafeInteger(epoch) || !Number.isSafeInteger(at) || !Number.isInteger(share))
    return 'its epoch, time and share must be integers';
  if (relayed !== undefined && kind !== 'relay') return 'only a relay order may contain another order'; // or it would end a halt in its name
  if (kind === 'operators' || kind === 'follow' || kind === 'relay') {
    const plain = scope === 'global' && level === null && names === null && share === 0;
    if (!plain || (kind === 'operators' && authority === undefined))
      return 'an order that changes operators or relays another order must have the global scope and no halt fields';
    if (kind === 'relay') return typeof relayed?.order === 'object' ? null : 'the relay order contains no order';
    return authority === undefined ? null : authorityProblem(authority);
  }
  const sound =
    kind === 'halt'
      ? level !== null && Object.hasOwn(HALT_MODES, level) && names === null && share === 0
      : (kind === 'resume' || kind === 'stage') && level === null && Number.isSafeInteger(names) && RESUME_STAGES.includes(share);
  return sound ? null : 'it is not a valid halt, resume or resume stage';
}

/** Why nobody could be held to these operators; null = they are sound. */
export function authorityProblem({ signers, resumeNeeds }: HaltAuthority): string | null {
  const formed = signers.every(({ role, publicKey }) => /^[a-z][a-z0-9-]{0,31}$/.test(role) && /^[0-9a-f]{64}$/.test(publicKey));
  if (!formed || signers.length > SIGNERS_MAX)
    return `each operator needs a lower-case role and a public key of 64 hexadecimal digits; the limit is ${SIGNERS_MAX} operators`;
  const able = peopleAtOnce(signers.filter(({ role }) => role !== HALTS_ONLY));
  if (Number.isSafeInteger(resumeNeeds) && resumeNeeds >= 1 && resumeNeeds <= able) return null;
  return `a resume would need ${resumeNeeds} operators with different roles, but these operators can provide at most ${able}`;
}

/** The most people who can sign together, each as another role: a maximum matching. */
function peopleAtOnce(signers: HaltAuthority['signers']): number {
  const holder = new Map<string, string>();
  const seat = (person: string, tried: Set<string>): boolean =>
    signers.some(({ role, publicKey }) => {
      if (publicKey !== person || tried.has(role)) return false;
      tried.add(role);
      const other = holder.get(role);
      if (other !== undefined && !seat(other, tried)) return false;
      holder.set(role, person);
      return true;
    });
  return [...new Set(signers.map(({ publicKey }) => publicKey))].filter((person) => seat(person, new Set())).length;
}

/** These scopes and what they are part of: `agent/a/b` is a sub-agent of `agent/a`, so a halt of that one covers it. */
export function withAncestors(scopes: readonly string[]): readonly string[] {
  if (!scopes.some((scope) => scope.indexOf('/') !== scope.lastIndexOf('/'))) return scopes;
  const all = new Set(scopes);
  for (const scope of scopes) {
    for (let at = scope.lastIndexOf('/'); at > scope.indexOf('/'); at = scope.lastIndexOf('/', at - 1))
      all.add(scope.slice(0, at));
  }
  return [...all];
}

export function isHaltScope(scope: string): boolean {
  const at = scope.indexOf('/');
  return (
    scope === 'global' ||
    scope === 'mesh' ||
    (HALT_SCOPES.includes(scope.slice(0, at)) && /^[\x21-\x7e]{1,200}$/.test(scope.slice(at + 1)))
  );
}

export function orderBytes(order: HaltOrder): Uint8Array {
  return utf8(canonicalJson(order));
}
