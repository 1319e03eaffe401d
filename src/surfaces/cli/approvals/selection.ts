/** Decides whether `skein review`, `approve` and `reject` are about the messages of a fleet, the changes of a run, or both. */
import {
  findApproval,
  type FlowApprovals,
  readApprovals,
  type Signers,
  signersOf,
} from '../../../features/flow/approval-store.ts';
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { homeOf } from '../../shared/home.ts';
import type { Surface } from '../../shared/surface.ts';

export interface Selection {
  readonly signers: () => Signers;
  /** With the requests that were named, or with all that are undecided. */
  readonly flows: readonly FlowApprovals[];
  readonly unreadable: readonly string[];
  readonly named: boolean;
}

export const isApprovalId = (word: string): boolean => /^approval\/[0-9a-f]+$/.test(word);

/** Null if the words name a run or a task, or if the state directory has no flow. */
export function selectApprovals(flags: Parsed, surface: Surface): Outcome<Selection | null> {
  const ids = [...new Set(flags.words)];
  const named = ids.length > 0;
  if (named && !ids.some(isApprovalId)) return { ok: true, value: null };
  const other = ids.find((word) => !isApprovalId(word));
  if (other !== undefined)
    return usage(`"${other}" is not an approval id: name either messages or the tasks of a run`, 'skein review');
  const home = homeOf(flags, surface);
  if (!home.ok) return named ? home : { ok: true, value: null };
  const { flows: all, unreadable } = readApprovals(home.value);
  if (!named && all.length === 0 && unreadable.length === 0) return { ok: true, value: null };
  return selectFrom(all, unreadable, ids, () => signersOf(home.value));
}

/** The requests with these ids, or without ids all that are undecided. */
export function selectFrom(
  all: readonly FlowApprovals[],
  unreadable: readonly string[],
  ids: readonly string[],
  signers: () => Signers,
): Outcome<Selection> {
  const named = ids.length > 0;
  for (const id of ids) {
    const found = findApproval(all, id, unreadable);
    if (!found.ok) return found;
  }
  const flows = all.map((flow) => ({
    ...flow,
    records: flow.records.filter(({ id, decision }) => (named ? ids.includes(id) : decision === null)),
  }));
  return { ok: true, value: { signers, flows, unreadable, named } };
}

/** The flags that the suggested commands need to find the same state directory. No URL is repeated, as it may hold a password. */
export function homeWords(flags: Parsed): readonly string[] {
  const given = ['home', 'fleet'].flatMap((name) => (flags.text(name) === null ? [] : [`--${name}`, flags.text(name)!]));
  return flags.on('local') ? [...given, '--local'] : given;
}
