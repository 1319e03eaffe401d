/**
 * Implements `ctx.flag`, which reads a feature flag for one message. The read is a durable step, so a replay gets the same value.
 */
import { checkArgument, checkOptions, InvalidOptionError, is, sha256Hex } from '../../../core/kernel/index.ts';
import { type FlowAgent, orderingKeyOf } from '../../flow/core/index.ts';
import { asFinal } from '../../flow/failures.ts';
import { aFlag, aFlagName, aValueOf, type FeatureFlag, type FlagValue, type ReadFlagOptions } from '../../flow/flag.ts';
import type { AgentContext } from '../../flow/index.ts';
import type { FlagSetting } from '../core/index.ts';
import type { FlagStore } from './store.ts';

/** Without a store, every flag has its default. */
export function flagMethod(
  flags: readonly FeatureFlag[],
  store: Pick<FlagStore, 'read'> | undefined,
  ctx: AgentContext,
  agent: FlowAgent,
): Pick<AgentContext, 'flag'> {
  const read = (given: FeatureFlag | string, options: ReadFlagOptions = {}): Promise<FlagValue> => {
    const flag = declaredFlag('flag', flags, given);
    checkOptions<ReadFlagOptions>('flag', options, { key: is.string });
    const { key } = options;
    const run = async (): Promise<FlagValue> =>
      valueFor(flag, (await store?.read())?.get(flag.name), key === undefined ? keyOf(ctx, agent) : JSON.stringify(key));
    return ctx.step(`flag ${flag.name}`, run, { ledger: true });
  };
  return { flag: read as AgentContext['flag'] };
}

export function nameOfFlag(owner: string, flag: FeatureFlag | string): string {
  checkArgument(owner, 'flag', flag, typeof flag === 'string' ? aFlagName : aFlag);
  return typeof flag === 'string' ? flag : flag.name;
}

export function declaredFlag(owner: string, flags: readonly FeatureFlag[], given: FeatureFlag | string): FeatureFlag {
  const name = nameOfFlag(owner, given);
  const flag = flags.find((one) => one.name === name);
  if (flag !== undefined) return flag;
  const known = flags.length === 0 ? 'none' : flags.map((one) => one.name).join(', ');
  throw asFinal(new InvalidOptionError(`the fleet has no flag ${name}: its option "flags" lists ${known}`));
}

/** Whether the flag accepts the setting's value. The flag's definition may have changed since it was set. */
export function fits(flag: FeatureFlag, setting: FlagSetting): boolean {
  return aValueOf(flag)(setting.value, '') === null;
}

/**
 * Resolves a percentage rollout. The hash of the flag's name and the key picks a fixed bucket, so raising the percentage only
 * adds keys, and different flags reach different keys.
 */
export function valueFor(flag: FeatureFlag, setting: FlagSetting | undefined, key: string): FlagValue {
  if (setting === undefined || !fits(flag, setting)) return flag.default;
  const place = Number.parseInt(sha256Hex(`${flag.name} ${key}`).slice(0, 8), 16) / 2 ** 32;
  return place * 100 < setting.percent ? setting.value : flag.default;
}

/** The default key for a rollout, as JSON text: the message's ordering key, or else its correlation id. */
export function keyOf({ message }: Pick<AgentContext, 'message'>, { takes }: FlowAgent): string {
  const contract = takes.find(({ type }) => type === message.type);
  return (contract && orderingKeyOf(contract, message.data)) ?? JSON.stringify(message.correlation);
}
