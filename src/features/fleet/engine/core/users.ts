/**
 * The end user of a message: named by a field of its contract, or else inherited from the message
 * that caused it.
 */
import { host } from '../../../../core/contracts/index.ts';
import { canonicalJson, getField } from '../../../../core/kernel/index.ts';
import type { Contract, Envelope } from '../../../../core/protocol/index.ts';
import { userKey } from '../../../../core/protocol/user-key.ts';
import type { FlowMessage } from './handlers/run-payload.ts';

const SESSION_PREFIX = 'user:';
const SESSION_WORK = /^work:(\S+) /;
const SESSION_TTL = /^ttl:(\d+) /;

/**
 * Sets the message's user from the field that its contract names. If that field is empty and no
 * user is inherited, the message gets an anonymous user, so that it cannot write to the memory of
 * all users by mistake.
 */
export function withUser<M extends Pick<FlowMessage, 'data' | 'correlation' | 'user'>>(
  message: M,
  { user: field }: Pick<Contract, 'user'>,
): M & Pick<FlowMessage, 'user'> {
  if (field === undefined) return message;
  return {
    ...message,
    user:
      namedUser({ user: field }, message.data) ??
      message.user ??
      anonymousUser(message.correlation),
  };
}

export function anonymousUser(correlation: string): string {
  return `anonymous-${correlation}`;
}

/** The user of a message, unless that is anonymous. */
export function endUser({
  user,
  correlation,
}: Pick<FlowMessage, 'user' | 'correlation'>): string | undefined {
  return user === anonymousUser(correlation) ? undefined : user;
}

/**
 * The user that the data names, as a `userKey`. Undefined if the contract has no `user` field, or
 * the field is empty.
 */
export function namedUser(
  { user: field }: Pick<Contract, 'user'>,
  data: unknown,
): string | undefined {
  const given = field === undefined ? '' : (getField(data, field) ?? '');
  return given === ''
    ? undefined
    : userKey(typeof given === 'string' ? given : canonicalJson(given));
}

export function pickUser({
  user,
}: {
  readonly user?: string | undefined;
}): Pick<FlowMessage, 'user'> {
  return user === undefined ? {} : { user };
}

export function pickWorkId({
  workId,
}: {
  readonly workId?: string | undefined;
}): Pick<FlowMessage, 'workId'> {
  return workId === undefined ? {} : { workId };
}

/**
 * Encodes the ttl, the work id and the user for an envelope's `session` field. They travel there
 * when a message leaves the flow actor for the host: to pass the policy gate, or as a dead letter.
 */
export function encodeSession(
  user: string | undefined,
  workId: string | undefined,
  ttl?: number,
): string {
  const prefix =
    (ttl === undefined ? '' : `ttl:${ttl} `) + (workId === undefined ? '' : `work:${workId} `);
  return prefix + (user === undefined ? '' : SESSION_PREFIX + JSON.stringify(user));
}

export function userFromSession({ session }: Pick<Envelope, 'session'>): Pick<FlowMessage, 'user'> {
  const rest = host.withoutRetrier(session).replace(SESSION_TTL, '').replace(SESSION_WORK, '');
  return rest.startsWith(SESSION_PREFIX)
    ? { user: JSON.parse(rest.slice(SESSION_PREFIX.length)) as string }
    : {};
}

export function workIdFromSession({
  session,
}: Pick<Envelope, 'session'>): Pick<FlowMessage, 'workId'> {
  return pickWorkId({
    workId: SESSION_WORK.exec(host.withoutRetrier(session).replace(SESSION_TTL, ''))?.[1],
  });
}

export function ttlFromSession({
  session,
}: Pick<Envelope, 'session'>): { readonly ttl: number } | undefined {
  const ttl = SESSION_TTL.exec(session)?.[1];
  return ttl === undefined ? undefined : { ttl: Number(ttl) };
}
