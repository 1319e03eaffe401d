/**
 * Reads the settings for screening changes from the command line and `skein.yaml`: `quarantine`
 * (how many of an agent's first changes need review), `hold` (which screening flags require review)
 * and `regenerate` (the command that rebuilds generated files). The `flags` parameter holds the
 * command-line options, while `FLAG_KINDS` lists the screening flags.
 */
import type { RunRequest } from '../types.ts';
import type { Outcome } from '../../../platform/index.ts';
import { FLAG_KINDS } from '../contracts/run-options.ts';
import { type Overrides, usage } from './overrides.ts';
import type { SkeinFile } from './skein-file.ts';

export function parseScreeningOptions(
  flags: Overrides,
  file: SkeinFile,
): Outcome<Pick<RunRequest, 'hold' | 'quarantine' | 'regenerate'>> {
  const named = [
    ...flags.all('hold').flatMap((list) => list.split(',').map((kind) => kind.trim())),
    ...(file.hold ?? []),
  ];
  const invalid = named.find((name) => !FLAG_KINDS.some((kind) => kind === name));
  if (invalid !== undefined) {
    return usage(`--hold: "${invalid}" is not a flag`, `use one of ${FLAG_KINDS.join(', ')}`);
  }
  const quarantineText = flags.text('quarantine');
  if (quarantineText !== null && !/^\d{1,6}$/.test(quarantineText)) {
    return usage(
      `--quarantine is "${quarantineText}", which is not a whole number from 0 to 999999`,
      'for example --quarantine 3',
    );
  }
  const quarantine = quarantineText === null ? file.quarantine : Number(quarantineText);
  return {
    ok: true,
    value: {
      ...(named.length === 0 ? {} : { hold: FLAG_KINDS.filter((kind) => named.includes(kind)) }),
      ...(quarantine === undefined ? {} : { quarantine }),
      ...regenerateField(file),
    },
  };
}

function regenerateField({ regenerate }: SkeinFile): Pick<RunRequest, 'regenerate'> {
  if (regenerate === undefined) return {};
  const { command, paths, minutes } = regenerate;
  return {
    regenerate: {
      command,
      paths,
      ...(minutes === undefined ? {} : { timeoutMs: Math.ceil(minutes * 60_000) }),
    },
  };
}
