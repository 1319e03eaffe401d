/**
 * A chosen id is free again when its result has expired, but a chat's turn keeps the id that was
 * derived from it. Each later message with that chosen id therefore has a counter in its own id.
 * The user index lists those ids for as long as any partition has data.
 */
import type { Id } from '../../../../core/kernel/index.ts';
import { userHash } from '../../../../core/protocol/user-key.ts';
import { USER_TABLE, userPrefix } from '../core/index.ts';
import { type FlowPort, readAll } from '../port.ts';

const STEM_DIGITS = 24;
const COUNTER_DIGITS = 6;

/** What the ids of all messages with one chosen id begin with. */
export function idStem(derived: string): string {
  return derived.slice(0, STEM_DIGITS);
}

/**
 * The id of the user's last message with the chosen id from which `derived` comes, if there was
 * one.
 */
export async function latestId(
  port: FlowPort,
  derived: string,
  user: string,
): Promise<Id | undefined> {
  const prefix = `${userPrefix(userHash(user))}message/`;
  const ids = (await readAll(port, USER_TABLE, prefix + idStem(derived)))
    .map(({ key }) => key.slice(prefix.length) as Id)
    .filter((id) => id.endsWith(derived.slice(-2)));
  return ids.findLast((id) => id !== derived) ?? ids[0];
}

export function nextId(derived: string, latest: string): Id {
  const count = latest === derived ? 0 : Number.parseInt(latest.slice(STEM_DIGITS, -2), 16);
  const withCounter = (counter: number): Id =>
    (idStem(derived) +
      counter.toString(16).padStart(COUNTER_DIGITS, '0') +
      derived.slice(-2)) as Id;
  return withCounter(withCounter(count + 1) === derived ? count + 2 : count + 1);
}
