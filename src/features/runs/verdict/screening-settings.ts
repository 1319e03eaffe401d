/**
 * Validates a run request's `hold`, `quarantine` and `regenerate` settings, and converts them to
 * the fields of the run's specification.
 */
import type { work } from '../contracts/index.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { FLAG_KINDS } from '../contracts/run-options.ts';
import { compileGlob } from '../../../core/structures/glob.ts';
import type { RunRequest } from '../types.ts';

const REGENERATE_TIMEOUT_MS = 600_000;

export function screeningSettings(
  request: RunRequest,
): Outcome<Pick<work.RunSpec, 'hold' | 'quarantine' | 'regenerate'>> {
  const { hold = [], quarantine = 0, regenerate } = request;
  const problem = findSettingsProblem(request);
  if (problem !== null) {
    return refuse({
      kind: 'missing',
      what: problem,
      next: 'correct that setting; nothing was started',
    });
  }
  const value = {
    ...(hold.length === 0 ? {} : { hold: [...new Set(hold)] }),
    ...(quarantine === 0 ? {} : { quarantine }),
  };
  if (regenerate === undefined) return { ok: true, value };
  const { command, paths, timeoutMs = REGENERATE_TIMEOUT_MS } = regenerate;
  return {
    ok: true,
    value: { ...value, regenerate: { command, paths: [...paths], timeout: timeoutMs } },
  };
}

function findSettingsProblem({ hold = [], quarantine = 0, regenerate }: RunRequest): string | null {
  const unknown = hold.find((kind) => !FLAG_KINDS.includes(kind));
  if (unknown !== undefined) return `hold: "${unknown}" is not one of ${FLAG_KINDS.join(', ')}`;
  if (!Number.isSafeInteger(quarantine) || quarantine < 0) {
    return `quarantine is ${quarantine}, but must be a whole number from 0`;
  }

  if (regenerate === undefined) return null;
  const { command, paths, timeoutMs = REGENERATE_TIMEOUT_MS } = regenerate;
  if (command.trim() === '') return 'regenerate.command is empty';
  if (paths.length === 0) return 'regenerate.paths must name the files that the command may write';
  if (!Number.isSafeInteger(timeoutMs) || timeoutMs < 1) {
    return `regenerate.timeoutMs is ${timeoutMs}, but must be a whole number from 1`;
  }
  for (const path of paths) {
    const glob = compileGlob(path);
    if (!glob.ok) return `regenerate.paths: "${path}" ${glob.why}`;
  }
  return null;
}
