/**
 * Skein 0.4.0 let the view of a chat's turn expire with its result, and a turn now stays as long as
 * its thread. The expiry therefore spares the views that may be such turns. They cannot be added to
 * the thread index, because a view has no ordering key.
 */
import type { StoredRecord } from '../../../../../core/ports/index.ts';
import { recordValue } from '../../../../../core/ports/tables.ts';
import {
  type ExpiredView,
  VIEW_TABLE,
} from '../../../../../features/fleet/engine/core/reports/views.ts';
import type { ColdEffects } from '../../../../../features/fleet/engine/core/tables.ts';
import { hasThreads } from '../../../../../features/fleet/engine/core/threads.ts';
import { anonymousUser } from '../../../../../features/fleet/engine/core/users.ts';
import type { Workload } from '../../../../../features/fleet/engine/core/workload.ts';

/** The start of the keys of the reads whose records go to `withoutTurns`. */
export const TURN_READ = '#expire turn ';

/**
 * Whether an expired view stays for now. A page's turn does. Any other view of a chat is read, to
 * decide by its user.
 */
export function sparesTurn(
  { item, attributes, isUnthreaded }: ExpiredView,
  work: Workload,
  out: ColdEffects,
): boolean {
  const [agent, id] = item.split('/');
  if (
    attributes === undefined ||
    isUnthreaded === true ||
    !hasThreads(work.lines.get(agent!)?.agent)
  ) {
    return false;
  }
  // A chat page sets this attribute on each turn, to recognize a repeated one.
  const isFromChatPage = 'digest' in attributes;
  if (!isFromChatPage) out.read(TURN_READ + item, { table: VIEW_TABLE, keys: [`${id}/${agent}`] });
  return true;
}

/**
 * The views that expire after all: those that are not of a user's completed turn, which the chat's
 * state lists.
 */
export function withoutTurns(records: readonly StoredRecord[]): StoredRecord[] {
  return records.filter(({ value }) => {
    const view = recordValue(VIEW_TABLE, value);
    if (typeof view === 'string') return false;
    const hasUser = typeof view.user === 'string' && !view.user.startsWith(anonymousUser(''));
    return !hasUser || view.error !== undefined || view.remote !== undefined;
  });
}
