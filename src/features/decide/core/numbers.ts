/** Validation rules for the numbers and names that the functions of `skein/decide` accept. */
import { describeValue, is, type OptionRule } from '../../../core/kernel/index.ts';

/**
 * The largest accepted magnitude. Sums of squares of such numbers stay finite, so a learned state
 * is always valid JSON.
 */
export const MAGNITUDE_MAX = 1e50;

export const aValue: OptionRule = is.number(-MAGNITUDE_MAX, MAGNITUDE_MAX);
export const aFinite: OptionRule = is.number(-Infinity);
export const aPositive: OptionRule = is.number(1e-50, MAGNITUDE_MAX);

export function aVector(length: number, each: OptionRule = aValue): OptionRule {
  return is.listOf(each, length, length);
}

/** A list of strings without duplicates. */
export function distinctNames(max: number): OptionRule {
  const list = is.listOf(is.text, 1, max);
  return (value, name) => {
    const problem = list(value, name);
    if (problem !== null) return problem;
    const seen = new Set<unknown>();
    const twice = (value as readonly unknown[]).find((one) => seen.size === seen.add(one).size);
    return twice === undefined ? null : `"${name}" has ${describeValue(twice)} twice`;
  };
}
