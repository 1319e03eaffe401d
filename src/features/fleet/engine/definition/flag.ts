/** Defines a feature flag: its name, its default and the values that it accepts. */
import {
  checkArgument,
  checkOptions,
  InvalidOptionError,
  is,
  type OptionRule,
} from '../../../../core/kernel/index.ts';

const VALUE_CHARS_MAX = 1_000;

/** What a feature flag can hold. */
export type FlagValue = boolean | number | string;

/** The options of `defineFlag`. */
export interface FlagOptions<T extends FlagValue = FlagValue> {
  /**
   * The value while nobody has set another. Every value must have its type. A string has at most
   * 1,000 characters.
   */
  readonly default: T;
  /** Shown by `skein flags`. */
  readonly description?: string;
  /** The only values that can be set. Default: any of the type. */
  readonly values?: readonly T[];
  /** The smallest number that can be set. */
  readonly min?: number;
  /** The largest number that can be set. */
  readonly max?: number;
}

/** The result of `defineFlag`, to be passed to `fleet` and `ctx.flag`. */
export interface FeatureFlag<T extends FlagValue = FlagValue> extends FlagOptions<T> {
  /** The flag's name. */
  readonly name: string;
}

/** The options of `ctx.flag`. */
export interface ReadFlagOptions {
  /**
   * Decides who is inside a percentage rollout. Default: the message's ordering key, else its
   * correlation id.
   */
  readonly key?: string;
}

/** Defines a feature flag that takes one of `values`. */
export function defineFlag<const T extends FlagValue>(
  name: string,
  options: FlagOptions<NoInfer<T>> & { readonly values: readonly T[] },
): FeatureFlag<T>;
/**
 * Defines a feature flag. The name is up to 64 letters, digits, `.`, `_` and `-`, and starts with a
 * letter.
 *
 * @throws InvalidOptionError if the name or an option is invalid, or the options do not accept the
 *   default.
 * @example
 * const Hedging = defineFlag('hedging', { default: true }); // list it in fleet({ flags }), then: await ctx.flag(Hedging)
 */
export function defineFlag<T extends FlagValue>(
  name: string,
  options: FlagOptions<T>,
): FeatureFlag<T extends boolean ? boolean : T extends number ? number : string>;
export function defineFlag(name: string, options: FlagOptions): FeatureFlag {
  checkArgument('defineFlag', 'name', name, aFlagName);
  const owner = `flag ${name}`;
  checkOptions<FlagOptions>(owner, options, {
    default: is.required(aFlagValue),
    description: is.string,
    values: is.listOf(aFlagValue, 1, 1_000),
    min: is.number(-Infinity),
    max: is.number(-Infinity),
  });
  const { default: value, description, values, min, max } = options;
  if (typeof value !== 'number' && (min ?? max) !== undefined) {
    throw new InvalidOptionError(`${owner}: "min" and "max" need a number as "default"`);
  }
  const given = {
    name,
    default: value,
    description,
    values: values && Object.freeze([...values]),
    min,
    max,
  };
  const flag = Object.fromEntries(
    Object.entries(given).filter(([, one]) => one !== undefined),
  ) as unknown as FeatureFlag;
  checkArgument(owner, 'values', values, is.optional(is.listOf(flagTypeRule(flag))));
  checkArgument(owner, 'default', value, flagValueRule(flag));
  return Object.freeze(flag);
}

export const aFlagName: OptionRule = is.matching(
  /^[A-Za-z][\w.-]{0,63}$/,
  'up to 64 letters, digits, ".", "_" and "-", starting with a letter',
);

const aString = is.rule(
  `a string of at most ${VALUE_CHARS_MAX} characters`,
  (value) => typeof value === 'string' && value.length <= VALUE_CHARS_MAX && value.isWellFormed(),
);
export const aFlagValue: OptionRule = is.rule(
  `true, false, a finite number or a string of at most ${VALUE_CHARS_MAX} characters`,
  (value) => typeof value === 'boolean' || Number.isFinite(value) || aString(value, '') === null,
);

/**
 * Validates that an option is a feature flag. It checks the shape instead of the identity, because
 * the fleet's file may have loaded another copy of this package.
 */
export const aFlag: OptionRule = is.rule('a flag from defineFlag()', (value) => {
  const flag = (value ?? {}) as FeatureFlag;
  return (
    aFlagName(flag.name, '') === null &&
    aFlagValue(flag.default, '') === null &&
    Object.isFrozen(flag)
  );
});

/** The rule for the values that a flag accepts. */
export function flagValueRule(flag: FeatureFlag): OptionRule {
  return flag.values === undefined ? flagTypeRule(flag) : is.oneOf(...flag.values);
}

function flagTypeRule({ default: value, min = -Infinity, max }: FeatureFlag): OptionRule {
  return typeof value === 'boolean'
    ? is.boolean
    : typeof value === 'number'
      ? is.number(min, max)
      : aString;
}
