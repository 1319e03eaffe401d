/** Validates the argument of `createUserToken`, in the caller's process and again in the fleet's. */
import { checkOptions, InvalidOptionError, is } from '../../../core/kernel/index.ts';
import { type Contract, isContract } from '../../../core/protocol/index.ts';
import type { UserTokenOptions } from './token-types.ts';

const TOKEN_MS_MAX = 86_400_000;

/** Validates the options, and replaces contracts by their types. */
export function acceptTokenOptions(
  options: UserTokenOptions,
): Omit<UserTokenOptions, 'contracts' | 'signals'> & { readonly contracts: string[]; readonly signals: string[] | undefined } {
  const names = is.listOf(is.rule('a name or a contract', (one) => (typeof one === 'string' && one !== '') || isContract(one)));
  checkOptions<UserTokenOptions>('createUserToken', options, {
    user: is.required(is.text),
    contracts: is.required(names),
    signals: names,
    confirms: is.listOf(is.text),
    ttlMs: is.integer(1, TOKEN_MS_MAX),
  });
  if (options.contracts.length === 0) throw new InvalidOptionError('createUserToken: "contracts" is empty');
  const nameOf = (one: Contract | string): string => (typeof one === 'string' ? one : one.type);
  return { ...options, contracts: options.contracts.map(nameOf), signals: options.signals?.map(nameOf) };
}
