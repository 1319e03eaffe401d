/** Turns the arguments of a client's `send` into a request for the fleet. */
import { randomUUID } from 'node:crypto';
import { checkArgument, copyJson } from '../../../core/kernel/index.ts';
import { aContract, type Contract } from '../../../core/protocol/index.ts';
import {
  acceptSendOptions,
  type SendOptions,
  toSendOptions,
} from '../engine/client/send-options.ts';
import { requireUser } from '../engine/client/user-addresses.ts';
import { namedUser } from '../engine/core/index.ts';
import type { SendRequest } from './wire.ts';

/**
 * What its contract gives a message, if anything: the value of the idempotency field, the `userKey`
 * and the default `ttl`.
 */
export interface KeyFields {
  readonly field?: unknown;
  readonly user?: string | undefined;
  readonly defaultTtl?: number | undefined;
}

export function buildSendRequest(
  contract: Contract,
  data: unknown,
  given: string | SendOptions | undefined,
): SendRequest {
  checkArgument('send', 'contract', contract, aContract);
  const { key, trace, options, isUserFixed } = acceptSendOptions(given);
  const { type } = contract;
  return {
    op: 'send',
    type,
    data: copyJson(data, type),
    key,
    token: randomUUID(),
    isUserFixed,
    ...trace,
    ...toSendOptions(options),
  };
}

/** Also validates the data, for a message that the fleet cannot reject at once. */
export function readKeyFields(
  contract: Contract,
  { data, user, isUserFixed }: SendRequest,
): KeyFields {
  const value = contract.parse(data) as Readonly<Record<string, unknown>>;
  if (isUserFixed === true) requireUser(contract, value, user);
  return {
    field: contract.idempotencyField === null ? undefined : value[contract.idempotencyField],
    user: namedUser(contract, value) ?? user,
    defaultTtl: contract.defaultTtl,
  };
}
