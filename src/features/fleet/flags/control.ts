/**
 * Listing and changing feature flags: the methods of a fleet and of its clients, and the requests
 * behind them.
 */
import { randomUUID } from 'node:crypto';
import { checkArgument, checkOptions, is, type OptionRule } from '../../../core/kernel/index.ts';
import { loginName } from '../engine/approvals/approval-signature.ts';
import {
  aFlagValue,
  flagValueRule,
  type FeatureFlag,
  type FlagValue,
} from '../engine/definition/flag.ts';
import type { FlagChange, FlagSetting } from '../core/index.ts';
import { declaredFlag, acceptsSetting, checkedFlagName } from './read.ts';
import type { FlagStore } from './store.ts';
import type { AsyncHandlers } from '../../../platform/ask.ts';

/** A feature flag and what it is set to. */
export interface FlagStatus extends FeatureFlag {
  /** The value that was set, or null while the flag has its default. */
  readonly setting: FlagSetting | null;
  /**
   * The flag's definition has changed and no longer accepts the setting, so handlers get the
   * default.
   */
  readonly ignored: boolean;
}

/** The options of `setFlag`. `resetFlag` takes them too, except `percent`. */
export interface SetFlagOptions {
  /**
   * The share of keys that get the value, from 0 to 100. The others get the default. Default: 100.
   */
  readonly percent?: number;
  /** The reason, for the ledger. At most 1,000 characters. */
  readonly reason?: string;
  /** The author of the change, for the ledger. It is not verified. Default: the login name. */
  readonly by?: string;
}

/** The methods for feature flags that a running fleet and its clients have. */
export interface FlagControl {
  /** The fleet's flags, in the order of their definition. */
  flags(): Promise<readonly FlagStatus[]>;
  /**
   * Sets a flag. Resolves once that is durable; every later `ctx.flag` on any node then sees it.
   */
  setFlag<T extends FlagValue>(
    flag: FeatureFlag<T> | string,
    value: NoInfer<T>,
    options?: SetFlagOptions,
  ): Promise<void>;
  /** Restores the default of a flag. */
  resetFlag(flag: FeatureFlag | string, options?: Omit<SetFlagOptions, 'percent'>): Promise<void>;
}

export interface FlagRequests {
  flags(): readonly FlagStatus[];
  flag(request: { change: FlagChange; token: string }): unknown;
}

export function flagControl(fleet: AsyncHandlers<FlagRequests>): FlagControl {
  const change = async (
    flag: string,
    value: FlagValue | null,
    options: SetFlagOptions,
  ): Promise<void> => {
    const { percent = 100, reason = '', by = loginName() } = options;
    await fleet.flag({ change: { flag, value, percent, reason, by }, token: randomUUID() });
  };
  return {
    flags: async () => fleet.flags({}),
    async setFlag(flag, value, options = {}) {
      checkArgument('setFlag', 'value', value, aFlagValue);
      checkOptions<SetFlagOptions>('setFlag', options, {
        percent: is.number(0, 100),
        ...AUTHOR_RULES,
      });
      await change(checkedFlagName('setFlag', flag), value, options);
    },
    async resetFlag(flag, options = {}) {
      checkOptions('resetFlag', options, AUTHOR_RULES);
      await change(checkedFlagName('resetFlag', flag), null, options);
    },
  };
}

/**
 * Handles a flag request in the fleet's process, where the fleet's own definition decides which
 * values a flag accepts.
 */
export function flagHandlers(
  flags: readonly FeatureFlag[],
  store: FlagStore,
): AsyncHandlers<FlagRequests> {
  return {
    flag(request) {
      const flag = declaredFlag('setFlag', flags, request.change.flag);
      checkArgument(
        `flag ${flag.name}`,
        'value',
        request.change.value,
        is.nullable(flagValueRule(flag)),
      );
      return store.change(request.change, request.token);
    },
    async flags() {
      const settings = await store.read();
      return flags.map((flag): FlagStatus => {
        const setting = settings.get(flag.name);
        return {
          ...flag,
          setting: setting === undefined ? null : { ...setting },
          ignored: setting !== undefined && !acceptsSetting(flag, setting),
        };
      });
    },
  };
}

function aStringOfLength(min: number, max: number): OptionRule {
  const test = (value: unknown): boolean =>
    typeof value === 'string' && value.length >= min && value.length <= max && value.isWellFormed();
  return is.rule(`a string of ${min} to ${max} characters`, test);
}

const AUTHOR_RULES = { reason: aStringOfLength(0, 1_000), by: aStringOfLength(1, 200) };
