/**
 * Packs the messages of a large gather, so that the traffic between processes follows the distinct
 * answers instead of the members. The member list is sent only when it has changed, and equal
 * answers are sent once, with the numbers of their calls.
 */
import { sha256Hex } from '../../../../core/kernel/index.ts';
import { takeBatch } from '../../partition/requests.ts';
import type {
  CallOutcome,
  ListedMember,
  MemberGroup,
  OpenedSession,
  PackedOutcome,
  PackedSession,
  Packing,
  RunLengths,
} from './gather-wire.ts';

/**
 * A session with no more members than one cluster is not packed, and so keeps the exact order of
 * its answers.
 */
export const UNPACKED_MAX = 30;
/** The most that one call adds to a list of runs. */
const CALL_CHARS = 10;

export function packSession(
  opened: OpenedSession,
  packing: Packing,
): OpenedSession | PackedSession {
  if (opened === null || opened.members.length <= UNPACKED_MAX) return opened;
  const groups: (MemberGroup & { readonly names: string[] })[] = [];
  let last = '';
  for (const { name, ...shared } of opened.members) {
    const text = JSON.stringify(shared);
    if (text === last) groups.at(-1)!.names.push(name);
    else groups.push({ ...shared, names: [name] });
    last = text;
  }
  const digest = sha256Hex(JSON.stringify(groups));
  return {
    address: opened.address,
    digest,
    ...(opened.away && { away: opened.away }),
    ...(digest !== packing.known && { groups }),
  };
}

export function unpackMembers(groups: readonly MemberGroup[]): ListedMember[] {
  return groups.flatMap(({ names, ...shared }) => names.map((name) => ({ ...shared, name })));
}

/** Packs as many of the first outcomes as fit into one message. */
export function packOutcomes(outcomes: readonly CallOutcome[]): PackedOutcome[] {
  const texts: string[] = [];
  const seen = new Set<string>();
  const batch = takeBatch(outcomes, (outcome) => {
    const text = JSON.stringify(
      'error' in outcome ? { error: outcome.error } : { value: outcome.value },
    );
    texts.push(text);
    return CALL_CHARS + (seen.size === seen.add(text).size ? 0 : text.length);
  });
  return Array.from(Map.groupBy(batch, (_, index) => texts[index]).values(), (equal) => {
    const { call: _, ...reply } = equal[0]!;
    return { ...reply, calls: toRuns(equal.map(({ call }) => call).toSorted((a, b) => a - b)) };
  });
}

/**
 * Orders the outcomes by call. In the order of their groups, a quorum would fill up with whichever
 * answer came first.
 */
export function unpackOutcomes(packed: readonly PackedOutcome[]): CallOutcome[] {
  return packed
    .flatMap(({ calls, ...reply }) => fromRuns(calls).map((call) => ({ ...reply, call })))
    .toSorted((a, b) => a.call - b.call);
}

/** `numbers` must be strictly ascending. */
export function toRuns(numbers: readonly number[]): RunLengths {
  const runs: number[] = [];
  let next = 0;
  for (const number of numbers) {
    if (number === next && runs.length > 0) runs.push(runs.pop()! + 1);
    else runs.push(number - next, 1);
    next = number + 1;
  }
  return runs;
}

export function fromRuns(runs: RunLengths): number[] {
  const numbers: number[] = [];
  for (let i = 0, next = 0; i < runs.length; i += 2) {
    next += runs[i]!;
    for (const end = next + runs[i + 1]!; next < end; next++) numbers.push(next);
  }
  return numbers;
}
