/**
 * Finds the message that a chosen id means. Each end user has their own ids, and messages without a
 * user share a common namespace. That one can also have a user's message, such as one whose id
 * Skein has generated.
 */
import { SkeinError } from '../../../../core/kernel/index.ts';
import { type Contract, contractsWithUser, isContract } from '../../../../core/protocol/index.ts';
import { matchesSignal, NAME_ATTRIBUTE, namedUser } from '../core/index.ts';
import type { MessageAccess, MessagePart } from './message-access.ts';

const PAGE = 200;

/** How an embedded flow or a cluster reads messages. Users are given as `userKey`s. */
export interface IdLookup extends Pick<MessageAccess, 'search'> {
  /** The parts of the message with this id of its own. */
  byId(id: string): Promise<readonly MessagePart[]>;
  /**
   * The parts of the message with this chosen id in the namespace of the user `scope`. With
   * `owner`, only if it is theirs.
   */
  byName(
    name: string,
    scope: string | undefined,
    owner: string | undefined,
  ): Promise<readonly MessagePart[]>;
  /** Whether messages can be in the namespace of a user. */
  readonly hasUsers: boolean;
}

/**
 * The parts of the user's message with this chosen id or, without a user, of the only message that
 * has it.
 */
export async function findByChosenId(
  lookup: IdLookup,
  name: string,
  user: string | undefined,
): Promise<readonly MessagePart[]> {
  if (user !== undefined) {
    const own = await lookup.byName(name, user, user);
    return own.length > 0 ? own : lookup.byName(name, undefined, user);
  }
  const common = await lookup.byName(name, undefined, undefined);
  let found = hasExpired(common) ? [] : common;
  // An expired turn counts only if no message holds the id, and no other user has such a turn.
  const expired = new Map(hasExpired(common) ? [[common[0]!.user, common]] : []);
  for (let after = lookup.hasUsers ? '' : undefined; after !== undefined;) {
    const positions = await lookup.search({
      name: NAME_ATTRIBUTE,
      value: name,
      after,
      limit: PAGE,
    });
    for (const id of new Set(positions.map((position) => position.split('/')[1]!))) {
      const parts = id === found[0]?.id ? [] : await lookup.byId(id);
      if (hasExpired(parts)) {
        if (!expired.has(parts[0]!.user)) expired.set(parts[0]!.user, parts);
        continue;
      }
      if (parts.length > 0 && found.length > 0) throw ambiguousId(name);
      if (parts.length > 0) found = parts;
    }
    after = positions[PAGE - 1];
  }
  return found.length === 0 && expired.size === 1 ? [...expired.values()][0]! : found;
}

/** Whether all that is left of a message is a chat's turn. */
export function hasExpired(parts: readonly MessagePart[]): boolean {
  return parts.length > 0 && parts.every(({ isExpired }) => isExpired === true);
}

/**
 * The own id of the message that receives a signal, or null if none has the id `given`. A user's
 * signal reaches their own namespace or else the common one, and never another user's.
 */
export async function findRecipient(
  access: Pick<MessageAccess, 'parts'>,
  lookup: Pick<IdLookup, 'byName'>,
  given: string,
  from: string | undefined,
): Promise<string | null> {
  const own = await access.parts(given, from);
  return (
    (own.length > 0 || from === undefined
      ? own
      : await lookup.byName(given, undefined, undefined))[0]?.id ?? null
  );
}

/**
 * The contracts of a signal that is sent by name: those of `known`, which the fleet uses, or else
 * those that the program defines.
 */
export function contractsNamed(name: string, known: Iterable<Contract>): Contract[] {
  const matches = ({ type }: Contract): boolean => matchesSignal(name, type);
  const used = [...known].filter(matches);
  return used.length > 0 ? used : contractsWithUser().filter(matches);
}

/** The user that a signal's data names. For `known`, see `contractsNamed`. */
export function signalSender(
  signal: Contract | string,
  data: unknown,
  known: Iterable<Contract> = [],
): string | undefined {
  if (isContract(signal)) {
    return signal.user === undefined ? undefined : namedUser(signal, signal.parse(data));
  }
  const [user, other] = new Set(
    contractsNamed(signal, known).flatMap((contract) => userInUnchecked(contract, data) ?? []),
  );
  if (other === undefined) return user;
  throw new SkeinError(
    'ambiguous',
    `the signal ${signal} has several contracts, which name different users in its data: send it with its contract or its full type`,
  );
}

function userInUnchecked(contract: Contract, data: unknown): string | undefined {
  try {
    return signalSender(contract, data);
  } catch {
    return namedUser(contract, data); // invalid data must not reach another user either
  }
}

export function ambiguousId(name: string): SkeinError {
  return new SkeinError(
    'ambiguous',
    `messages of several users have the id ${JSON.stringify(name)}: name the user with forUser(), --user or ?user=, or pass the id that send returned`,
  );
}
