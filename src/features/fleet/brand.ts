/**
 * Recognizes a fleet definition, also one made by another copy of this package, as when the CLI is
 * installed globally.
 */
import type { FleetDefinition } from './types.ts';

export const FLEET_BRAND: symbol = Symbol.for('skein.fleet');

export function isFleet(value: unknown): value is FleetDefinition {
  return typeof value === 'object' && value !== null && FLEET_BRAND in value;
}
