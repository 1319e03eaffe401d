/**
 * Lifts halts and changes the set of operators. Both append signed orders to the halt record: the
 * log of halt orders of a state directory or a cluster.
 *
 * - A freeze is lifted by a thaw, all at once. Other halts are lifted by a resume, in stages.
 * - In an order, `names` is the epoch of the halt that it refers to, and `share` is the percentage
 *   of agents that may run.
 * - Each operator key has a role. A key with the role `HALTS_ONLY` cannot lift halts.
 */
import { HALT_MODES } from '../../core/protocol/halts/halt-levels.ts';
import {
  ANY_KEY,
  authorityProblem,
  haltEpoch,
  haltId,
  HALTS_ONLY,
  RESUME_STAGES,
  signerRoles,
} from '../../core/protocol/halts/halt-order.ts';
import type { HaltAuthority, HaltInForce, HaltLog } from '../../core/protocol/index.ts';
import type { HaltRegister, Operator } from '../../runtime/embedded/index.ts';
import { displayName } from '../host-address.ts';
import { refuse } from '../problem.ts';
import type { Outcome } from '../types.ts';
import type { HaltRow, OperatorsReport, ResumeReport } from './types.ts';

const LIST_COMMAND = 'skein halt --list';

export type OrderRecord = Pick<HaltRegister, 'read' | 'append'>;

/** Returns the same key under a name that includes the person for whom a server signs. */
export function onBehalfOf(operator: Operator, person: string | undefined): Operator {
  return person === undefined || person === ''
    ? operator
    : { ...operator, name: `${person.slice(0, 100)} (${operator.name})` };
}

/** Confirms the resume of one halt. The halt is lifted once enough operators have confirmed. */
export function resumeHalt(
  record: OrderRecord,
  operator: Operator,
  id: string,
  reason: string,
): Outcome<ResumeReport> {
  const haltedEpoch = haltEpoch(id);
  if (haltedEpoch === null) {
    return refuse({
      kind: 'usage',
      what: `"${id}" is not a halt id such as halt/7`,
      next: LIST_COMMAND,
    });
  }
  const halt = record.read().halt(haltedEpoch);
  if (halt === null) {
    return refuse({ kind: 'usage', what: `${id} does not exist`, next: LIST_COMMAND });
  }
  const { scope, level } = halt;
  const at = Date.now();
  const share = HALT_MODES[level!].liftedBy === 'thaw' ? 100 : RESUME_STAGES[0]!;
  const draft = {
    scope,
    kind: 'resume',
    level: null,
    names: haltedEpoch,
    share,
    by: operator.name,
    reason,
    at,
  } as const;
  const resumers = record.read().authority.signers.filter(({ role }) => role !== HALTS_ONLY);
  // Whoever ordered a freeze may lift it, even without a role that can resume.
  const isOwnFreeze = HALT_MODES[level!].liftedBy === 'thaw' && halt.by === operator.name;
  if (!isOwnFreeze && signerRoles(resumers, operator.publicKey).length === 0) {
    const who = [...new Set(resumers.map(({ role }) => role))].join(', ');
    const what = `this key cannot lift ${id}: it requires the key of one of these roles: ${who}`;
    return refuse({ kind: 'refused', what, next: `skein resume ${id} --key FILE` });
  }
  const appended = record.append(draft, operator.sign);
  if (!appended.ok) {
    return refuse({ kind: 'refused', what: appended.refusal.detail, next: LIST_COMMAND });
  }
  const log = record.read();
  const { roles: confirmed, needs, until } = log.confirmed(haltedEpoch, at);
  const otherHalts = log
    .inForce(scope === 'global' ? null : ['global', scope])
    .filter(({ order }) => order.epoch !== haltedEpoch);
  const isLifted = log.endedBy(haltedEpoch) !== null;
  const rows = otherHalts.map((one) => toHaltRow(one, log));
  return {
    ok: true,
    value: {
      id,
      scope,
      over: isLifted,
      confirmed,
      needs,
      until: isLifted ? null : until,
      share,
      still: rows,
    },
  };
}

/** Returns the freezes that a thaw of `scope` would lift, or a problem if there are none. */
export function findFreezes(rows: readonly HaltRow[], scope: string): Outcome<readonly HaltRow[]> {
  const freezes = rows.filter(({ level }) => HALT_MODES[level].liftedBy === 'thaw');
  const frozen = freezes.filter((row) => row.scope === scope);
  if (frozen.length > 0) return { ok: true, value: frozen };
  const others = freezes.map(
    (row) => `${row.id} froze ${displayName(row.scope)}: skein thaw ${displayName(row.scope)}`,
  );
  return refuse({
    kind: 'refused',
    what: scope === 'global' ? 'there is no global freeze' : `${displayName(scope)} is not frozen`,
    details: others,
    next: LIST_COMMAND,
  });
}

/**
 * Confirms a new set of operators. The public key `haltOnlyKey` keeps the right to halt even if it
 * is not in the set.
 */
export function changeOperators(
  record: OrderRecord,
  operator: Operator,
  { signers, resumeNeeds }: HaltAuthority,
  haltOnlyKey: string,
): Outcome<OperatorsReport> {
  const isKnown = signers.some(({ publicKey }) => publicKey === haltOnlyKey);
  const authority = {
    signers: isKnown ? signers : [...signers, { role: HALTS_ONLY, publicKey: haltOnlyKey }],
    resumeNeeds,
  };
  // `ANY_KEY`, which is all zeros, is a wildcard that would let every key sign.
  const problem = signers.some(({ publicKey }) => publicKey === ANY_KEY)
    ? 'a public key cannot be all zeros'
    : authorityProblem(authority);
  if (problem !== null) {
    return refuse({
      kind: 'usage',
      what: problem,
      next: 'skein operators set risk=<key> compliance=<key> --needs 2',
    });
  }
  const commonFields = {
    scope: 'global',
    level: null,
    names: null,
    share: 0,
    by: operator.name,
    reason: '',
  } as const;
  const appended = record.append(
    { ...commonFields, kind: 'operators', at: Date.now(), authority },
    operator.sign,
  );
  if (!appended.ok) {
    return refuse({ kind: 'refused', what: appended.refusal.detail, next: 'skein operators' });
  }
  return { ok: true, value: buildOperatorsReport(record.read(), operator, authority) };
}

/** An active halt in the form in which it is listed. */
export function toHaltRow({ order, level }: HaltInForce, log: HaltLog): HaltRow {
  const { epoch, scope, by, reason, at, relayed } = order;
  // This machine can follow the halts of another. For a halt that was `relayed` from there, the
  // row's `there` is its id on that machine. `hereOf` converts that machine's epoch to the local
  // one.
  const there =
    relayed === undefined || log.hereOf(relayed.order.epoch) !== epoch
      ? {}
      : { there: haltId(relayed.order.epoch) };
  return {
    id: haltId(epoch),
    scope,
    level,
    by,
    reason,
    at,
    confirmed: log.confirmed(epoch, Date.now()).roles,
    ...there,
  };
}

/** Lists the current operators, and the confirmations so far for the proposed set `proposed`. */
export function buildOperatorsReport(
  log: HaltLog,
  { publicKey }: Operator,
  proposed: HaltAuthority | null,
): OperatorsReport {
  const { signers, resumeNeeds } = log.authority;
  const operators = signers.map((signer) => ({ ...signer, you: signer.publicKey === publicKey }));
  const { roles, until } =
    proposed === null ? { roles: [], until: null } : log.confirmedOperators(proposed, Date.now());
  return {
    operators,
    resumeNeeds,
    publicKey,
    waiting: roles.length === 0 ? null : { confirmed: roles, until },
  };
}
