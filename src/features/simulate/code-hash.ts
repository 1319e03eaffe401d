/** Identifies the code that determines a simulation's result. */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';

const SIMULATED_MODULES = [
  'core/kernel',
  'core/structures',
  'core/protocol',
  'core/ports',
  'core/contracts',
  'core/host',
  'runtime/simulation',
];

/**
 * A 12-digit hash of the simulated code. Builds with the same hash give the same run for a seed,
 * which a version number cannot promise.
 */
export function simulatedCode(): string {
  // The package has no source files, so the build stores their hash.
  if (import.meta.url.endsWith('.js')) {
    return readFileSync(new URL('../../simulation.sha256', import.meta.url), 'utf8');
  }

  const hash = createHash('sha256');
  for (const modulePath of SIMULATED_MODULES) {
    const directory = new URL(`../../${modulePath}/`, import.meta.url);
    for (const name of readdirSync(directory, { recursive: true, encoding: 'utf8' }).toSorted()) {
      if (/(?<!\.test|\.d)\.[jt]s$/.test(name)) {
        hash.update(`${modulePath}/${name}\n`).update(readFileSync(new URL(name, directory)));
      }
    }
  }
  return hash.digest('hex').slice(0, 12);
}
