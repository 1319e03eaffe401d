/**
 * Implements `ctx.flag`, which reads a feature flag for one message. The read is a durable step, so
 * a replay gets the same value.
 */
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  sha256Hex,
} from '../../../core/kernel/index.ts';
import { type FlowAgent, readOrderingKey } from '../engine/core/index.ts';
import { asFinal } from '../engine/failures.ts';
import {
  aFlag,
  aFlagName,
  flagValueRule,
  type FeatureFlag,
  type FlagValue,
  type ReadFlagOptions,
} from '../engine/definition/flag.ts';
import type { AgentContext, StepOptions } from '../engine/index.ts';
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
      resolveFlagValue(
        flag,
        (await store?.read())?.get(flag.name),
        key === undefined ? defaultRolloutKey(ctx, agent) : JSON.stringify(key),
      );
    return ctx.step(`flag ${flag.name}`, run, readOptions(key));
  };
  return { flag: read as AgentContext['flag'] };
}

/**
 * For a replay without the fleet's list of flags. A read that was recorded returns its recorded
 * value.
 */
export function undeclaredFlagMethod(ctx: AgentContext): Pick<AgentContext, 'flag'> {
  const read = (given: FeatureFlag | string, options: ReadFlagOptions = {}): Promise<FlagValue> => {
    const run = (): FlagValue =>
      (typeof given === 'string' ? declaredFlag('flag', [], given) : given).default;
    return ctx.step(`flag ${checkedFlagName('flag', given)}`, run, readOptions(options.key));
  };
  return { flag: read as AgentContext['flag'] };
}

function readOptions(key: string | undefined): StepOptions {
  return { ledger: true, identify: () => key ?? '', isReadOnly: true };
}

export function checkedFlagName(owner: string, flag: FeatureFlag | string): string {
  checkArgument(owner, 'flag', flag, typeof flag === 'string' ? aFlagName : aFlag);
  return typeof flag === 'string' ? flag : flag.name;
}

export function declaredFlag(
  owner: string,
  flags: readonly FeatureFlag[],
  given: FeatureFlag | string,
): FeatureFlag {
  const name = checkedFlagName(owner, given);
  const flag = flags.find((one) => one.name === name);
  if (flag !== undefined) return flag;
  const known = flags.length === 0 ? 'none' : flags.map((one) => one.name).join(', ');
  throw asFinal(
    new InvalidOptionError(`the fleet has no flag ${name}: its option "flags" lists ${known}`),
  );
}

/**
 * Whether the flag accepts the setting's value. The flag's definition may have changed since it was
 * set.
 */
export function acceptsSetting(flag: FeatureFlag, setting: FlagSetting): boolean {
  return flagValueRule(flag)(setting.value, '') === null;
}

/**
 * Resolves a percentage rollout. The hash of the flag's name and the key picks a fixed bucket, so
 * raising the percentage only adds keys, and different flags reach different keys.
 */
export function resolveFlagValue(
  flag: FeatureFlag,
  setting: FlagSetting | undefined,
  key: string,
): FlagValue {
  if (setting === undefined || !acceptsSetting(flag, setting)) return flag.default;
  const bucket = Number.parseInt(sha256Hex(`${flag.name} ${key}`).slice(0, 8), 16) / 2 ** 32;
  return bucket * 100 < setting.percent ? setting.value : flag.default;
}

/**
 * The default key for a rollout, as JSON text: the message's ordering key, or else its correlation
 * id.
 */
export function defaultRolloutKey(
  { message }: { readonly message: Pick<AgentContext['message'], 'type' | 'data' | 'correlation'> },
  { inputs }: FlowAgent,
): string {
  const contract = inputs.find(({ type }) => type === message.type);
  return (
    (contract && readOrderingKey(contract, message.data)) ?? JSON.stringify(message.correlation)
  );
}
