/**
 * Validates the arguments of `createUserToken` and `createMemberToken`, in the caller's process and
 * again in the fleet's.
 */
import { checkOptions, InvalidOptionError, is } from '../../../core/kernel/index.ts';
import { type Contract, isContract } from '../../../core/protocol/index.ts';
import type { MemberTokenOptions, UserTokenOptions } from './token-types.ts';

const TOKEN_MS_MAX = 86_400_000;
const MEMBER_TOKEN_MS_MAX = 366 * 86_400_000;
const GRANT_MS_MAX = 10 * MEMBER_TOKEN_MS_MAX;

/** Validates the options, and replaces contracts by their types. */
export function acceptTokenOptions(options: UserTokenOptions): Omit<
  UserTokenOptions,
  'contracts' | 'signals'
> & {
  readonly contracts: string[];
  readonly signals: string[] | undefined;
} {
  const names = is.listOf(
    is.rule(
      'a name or a contract',
      (one) => (typeof one === 'string' && one !== '') || isContract(one),
    ),
  );
  checkOptions<UserTokenOptions>('createUserToken', options, {
    user: is.required(is.text),
    contracts: is.required(names),
    signals: names,
    confirms: is.listOf(is.text),
    ttlMs: is.integer(1, TOKEN_MS_MAX),
  });
  if (options.contracts.length === 0) {
    throw new InvalidOptionError('createUserToken: "contracts" is empty');
  }
  return {
    ...options,
    contracts: options.contracts.map(nameOf),
    signals: options.signals?.map(nameOf),
  };
}

/** Validates the options, and replaces contracts by their types. */
export function acceptMemberTokenOptions(
  options: MemberTokenOptions,
): Omit<MemberTokenOptions, 'contracts'> & { readonly contracts?: string[] } {
  const aName = is.matching(
    /^(?:\*|[A-Za-z0-9][\w.-]{0,127}\*?)$/,
    'the name of a member, or a prefix such as sensor-*',
  );
  const aContract = is.rule(
    'a contract, or its type or name',
    (one) => isContract(one) || (typeof one === 'string' && /^[a-z][a-z0-9.-]*$/.test(one)),
  );
  checkOptions<MemberTokenOptions>('createMemberToken', options, {
    members: is.required(is.listOf(aName, 1)),
    contracts: is.listOf(aContract, 1),
    labels: is.recordOf(is.string),
    ttlMs: is.integer(1, MEMBER_TOKEN_MS_MAX),
    grantMs: is.integer(1, GRANT_MS_MAX),
    leaseMs: is.integer(1_000, 60_000),
  });
  const { ttlMs = 0, grantMs = Infinity } = options;
  if (grantMs < ttlMs) {
    throw new InvalidOptionError(
      `createMemberToken: the grant (${grantMs} ms) must last at least as long as the token (${ttlMs} ms)`,
    );
  }
  const { contracts, ...rest } = options;
  return { ...rest, ...(contracts !== undefined && { contracts: contracts.map(nameOf) }) };
}

function nameOf(one: Contract | string): string {
  return typeof one === 'string' ? one : one.type;
}
