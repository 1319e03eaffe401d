/**
 * Implements `forUser` on top of the methods of a fleet, so that every kind of fleet and client
 * shares it.
 */
import {
  checkArgument,
  InvalidOptionError,
  is,
  MessageFailedError,
  SkeinError,
} from '../../../../core/kernel/index.ts';
import { type Contract, isContract, userKey } from '../../../../core/protocol/index.ts';
import type { UserMethodName, UserView } from '../flow.ts';
import type { DescribesForUser } from './message-methods.ts';
import type { OnBehalf, SendOptions } from './send-options.ts';
import { requireUser } from './user-addresses.ts';

type FleetMethods = Omit<UserView, 'signal' | 'describe'> &
  DescribesForUser & {
    signal(
      id: string,
      signal: Contract | string,
      data: unknown,
      key: string | undefined,
      by: OnBehalf,
    ): Promise<boolean>;
  };

export function userView(methods: Record<UserMethodName, unknown>, id: string): UserView {
  checkArgument('forUser', 'id', id, is.text);
  const fleet = methods as FleetMethods;
  const user = userKey(id);
  const asUser = (given: string | SendOptions | undefined): SendOptions => {
    const options = typeof given === 'object' && given !== null ? given : { key: given };
    if ('user' in options) throw new InvalidOptionError('send: "user" is already set by forUser');
    return { ...options, user, isUserFixed: true };
  };
  // The lookups are chained, so that signals and cancellations keep their order.
  let lastLookup: Promise<unknown> = Promise.resolve();
  const ifOwn = async (given: string, use: (own: string) => Promise<boolean>): Promise<boolean> => {
    const lookUp = (): Promise<string | null> => findOwnMessage(fleet, given, user);
    const own = await (lastLookup = lastLookup.then(lookUp, lookUp));
    return own !== null && use(own);
  };
  const view: UserView = {
    send: async (contract, data, options) => fleet.send(contract, data, asUser(options)),
    call: async (contract, data, options) => fleet.call(contract, data, asUser(options)),
    result: async (given, options) =>
      fleet.result<never>(await requireOwnMessage(fleet, given, user), options),
    describe: (given) => fleet.describe(given, { userKey: user }),
    find: (options) => fleet.find({ ...options, userKey: user }),
    stream: (given, options) => fleet.stream(given, { ...options, userKey: user }),
    async signal(given: string, signal: Contract | string, data?: unknown, key?: string) {
      if (isContract(signal)) requireUser(signal, signal.parse(data), user);
      return ifOwn(given, (own) =>
        fleet.signal(own, signal, data, key, { user, isUserFixed: true }),
      );
    },
    cancel: (given) => ifOwn(given, (own) => fleet.cancel(own)),
    // The earlier rejections are for staff.
    approvals: async () =>
      (await fleet.approvals())
        .filter((request) => request.user === user)
        .map(({ rejections: _history, ...request }) => request),
  };
  return view;
}

/**
 * Resolves an id to the own id of a message of `user`, a `userKey`.
 *
 * @throws SkeinError with the code `not-found` if they have no such message.
 * @throws MessageFailedError if it was queued while the fleet was down and then refused, so that it
 *   has no id of its own.
 */
export async function requireOwnMessage(
  fleet: DescribesForUser,
  given: string,
  user: string,
): Promise<string> {
  const { id, name, error = '' } = await fleet.describe(given, { userKey: user });
  if (id === name) throw new MessageFailedError(error, { reason: 'refused' });
  return id;
}

/** Like `requireOwnMessage`, but returns null instead of throwing. */
export function findOwnMessage(
  fleet: DescribesForUser,
  given: string,
  user: string,
): Promise<string | null> {
  return requireOwnMessage(fleet, given, user).catch((error: unknown) =>
    error instanceof SkeinError && ['not-found', 'message-failed'].includes(error.code)
      ? null
      : Promise.reject(error),
  );
}
