/**
 * Pauses, resumes and deletes schedules. An action replaces the schedule's state directly, and is
 * no message. So it takes effect during a halt, at a full queue and in a stopped fleet, and before
 * any tick that is waiting to be sent.
 *
 * There are two kinds of schedule, and a different system agent keeps the state of each:
 * - A defined schedule is in the fleet's code: `TIMETABLE_AGENT` (`skein-schedule`).
 * - A stored schedule was set at run time: `SCHEDULES_AGENT` (`skein-stored-schedules`).
 */
import { InvalidOptionError } from '../../../core/kernel/index.ts';
import { userHash } from '../../../core/protocol/index.ts';
import { SCHEDULES_AGENT } from '../engine/core/index.ts';
import { type StateAccess, updateState } from '../engine/storage/state-update.ts';
import { NEW_TIMETABLE, TIMETABLE_AGENT, type TimetableState } from './schedules.ts';
import {
  afterAction,
  type ScheduleAction,
  type ScheduleAddress,
  scheduleKey,
} from './stored-schedules.ts';

const DONE: Readonly<Record<ScheduleAction, string>> = {
  pause: 'paused',
  resume: 'resumed',
  delete: 'deleted',
};

export interface ActionRequest extends ScheduleAddress {
  readonly action: ScheduleAction;
  /** Who asked for it, for the ledger. */
  readonly by: string;
}

/** An action on the state of one kind of schedule. */
export interface StateAction extends ActionRequest {
  /** True for a defined schedule, and false for a stored one. */
  readonly isDefined: boolean;
}

/**
 * Returns whether the schedule existed. `defined` has the schedules of the fleet's definition, and
 * `perform` calls `performAction` in the partition that has the state.
 */
export async function actOnSchedule(
  request: ActionRequest,
  defined: readonly { readonly name: string }[],
  perform: (action: StateAction) => Promise<boolean>,
): Promise<boolean> {
  const { name, user, action } = request;

  // A name can have both kinds: a schedule is set at run time, and a later deployment defines one
  // with the same name. So act on the stored one first, and then on the defined one, if there is
  // one. A defined schedule never belongs to a user, and cannot be deleted.
  const wasStored = await perform({ ...request, isDefined: false });
  if (user !== undefined || !defined.some((schedule) => schedule.name === name)) return wasStored;

  if (action !== 'delete') {
    await perform({ ...request, isDefined: true });
  } else if (!wasStored) {
    throw new InvalidOptionError(
      `the schedule ${name} is defined in the fleet's code, so the next start would bring it back: pause it, or remove it from the code`,
    );
  }
  return true;
}

/** The agent and the ordering key of the state that an action changes. */
export function actionTarget(action: StateAction): {
  readonly agent: string;
  readonly key: string;
} {
  return action.isDefined
    ? { agent: TIMETABLE_AGENT, key: action.name }
    : { agent: SCHEDULES_AGENT, key: scheduleKey(action) };
}

/**
 * Resolves once the change and its ledger entry are durable, with whether the state existed. A
 * repeat changes nothing.
 */
export function performAction(states: StateAccess, request: StateAction): Promise<boolean> {
  const { name, user, action, by, isDefined } = request;
  const owner: Record<string, string> = user === undefined ? {} : { user: userHash(user) };
  return updateState<Pick<TimetableState, 'after' | 'paused'>>(states, {
    ...actionTarget(request),
    ...owner,
    entry: { kind: 'decision', body: { schedule: name, done: DONE[action], by, ...owner } },
    // A defined schedule has no state until its timer first reports the time. A pause before then
    // must create the state.
    update: (state) =>
      afterAction(
        state ?? (isDefined && action === 'pause' ? NEW_TIMETABLE : null),
        action,
        Date.now(),
      ),
  });
}
