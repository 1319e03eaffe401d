/** Converts the checks that a user chose to the settings of check detection. */
import type { CheckChoice } from '../types.ts';
import type { ChecksConfig } from './io/index.ts';

export function checksConfig(choices: readonly CheckChoice[] | null): ChecksConfig {
  if (choices === null) return {};
  return {
    checks: choices.map(
      ({ name, command, directory, kind, timeoutMs, junit, sarif, sarifLevel, source }) => ({
        ...(sarif === undefined ? {} : { sarif }),
        ...(sarifLevel === undefined ? {} : { sarifLevel }),
        ...(junit === undefined ? {} : { junit }),
        run: command,
        source,
        directory,
        ...(name === null ? {} : { name }),
        ...(kind === null ? {} : { kind }),
        ...(timeoutMs === null ? {} : { timeout: timeoutMs }),
      }),
    ),
  };
}
