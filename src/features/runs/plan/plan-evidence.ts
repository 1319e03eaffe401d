/**
 * Validates a request's `reproduce`, `candidates`, `require` and `evidence`, and converts them to
 * the settings in the run's spec.
 */
import { stat } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { work } from '../contracts/index.ts';
import { CANDIDATES_MAX, EVIDENCE_DEPTHS, REQUIRED_LABELS } from '../contracts/evidence-options.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { refuse } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { findOnPath } from '../agents/io/index.ts';
import type { AgentChoice, RunRequest } from '../types.ts';
import { withSenior } from './plan-routing.ts';

export interface EvidencePlan {
  /** The field of the spec. It is absent if every setting has its default. */
  readonly settings: Pick<work.RunSpec, 'evidence'>;
  /** The agent that joins the run only to write reproductions, if there is one. */
  readonly reserved: readonly AgentChoice[];
}

/** `path` is the user's PATH. */
export async function planEvidence(
  request: RunRequest,
  path: string,
): Promise<Outcome<EvidencePlan>> {
  const problem = findProblem(request);
  if (problem !== null) return refuse({ kind: 'usage', what: problem.what, next: problem.next });
  const { require: label = 'none', reproduce = label === 'confirmed', candidates = 1 } = request;
  if (typeof reproduce === 'object' && (await isTaskSource(reproduce.spec, request.cwd, path))) {
    return refuse({
      kind: 'usage',
      what: `--reproduce is followed by ${reproduce.spec}, which names a file or folder that cannot be run`,
      details: [
        "the word after --reproduce is the agent that writes the reproduction, such as codex or 'sh script.sh'",
      ],
      next: `if it is the command's argument, put it first: ${shellWord(reproduce.spec)} --reproduce`,
    });
  }

  // The reproducing agent costs money, so it joins only a run for which the user selected an agent.
  const workers = withSenior(request);
  const author = typeof reproduce === 'object' && workers.length > 0 ? reproduce : null;
  const namesake = workers.find(({ name }) => name === author?.name);
  if (namesake !== undefined && namesake.spec !== author?.spec) {
    return refuse({
      kind: 'usage',
      what: `the reproducing agent has the name of another agent: ${namesake.name}`,
      next: 'give it its own name',
    });
  }
  const reserved = author === null || namesake !== undefined ? [] : [author];

  const demands: work.EvidenceSettings = {
    ...(reproduce === false
      ? {}
      : {
          reproduce: { agent: author?.name ?? null, reserved: reserved.length > 0, corrects: true },
        }),
    ...(candidates === 1 ? {} : { candidates }),
    ...(label === 'none' ? {} : { require: label }),
  };
  const hasDemands = Object.keys(demands).length > 0;
  const depth = request.evidence ?? (candidates > 1 ? 'full' : 'quick');
  return {
    ok: true,
    value: {
      settings: hasDemands || depth !== 'quick' ? { evidence: { depth, ...demands } } : {},
      reserved,
    },
  };
}

function findProblem(request: RunRequest): { readonly what: string; readonly next: string } | null {
  const { reproduce, candidates = 1, require: label = 'none', evidence = 'full' } = request;
  const invalid = (
    name: string,
    value: unknown,
    expected: string,
  ): { what: string; next: string } => ({
    what: `${name} is ${typeof value === 'string' ? `"${value}"` : String(value)}, but must be ${expected}`,
    next: 'correct that setting; nothing was started',
  });
  const isAgent =
    typeof reproduce === 'object' &&
    typeof reproduce?.name === 'string' &&
    typeof reproduce.spec === 'string';
  if (reproduce !== undefined && typeof reproduce !== 'boolean' && !isAgent) {
    return invalid('reproduce', reproduce, 'true, false or an agent like those in "agents"');
  }
  if (!Number.isInteger(candidates) || candidates < 1 || candidates > CANDIDATES_MAX) {
    return invalid('candidates', candidates, `a whole number from 1 to ${CANDIDATES_MAX}`);
  }
  if (!REQUIRED_LABELS.includes(label)) {
    return invalid('require', label, `one of ${REQUIRED_LABELS.join(', ')}`);
  }
  if (!EVIDENCE_DEPTHS.includes(evidence)) {
    return invalid('evidence', evidence, `one of ${EVIDENCE_DEPTHS.join(', ')}`);
  }
  if (label === 'confirmed' && reproduce === false) {
    return {
      what: '"require: confirmed" needs a reproduction, but reproduce is off',
      next: 'use --reproduce, or --require verified',
    };
  }
  return null;
}

/**
 * Whether the value of `--reproduce` was meant as the command's argument, as in
 * `skein run --reproduce tasks.md`: it is one word with the extension of a task file, or the path
 * of something that cannot be executed.
 */
async function isTaskSource(spec: string, cwd: string, path: string): Promise<boolean> {
  if (/^[^\s:]+\.(?:md|markdown|txt|ya?ml|jsonl?|csv|tsv)$/i.test(spec)) return true;
  if (!spec.includes('/') && findOnPath(spec.split(' ')[0]!, path) !== null) return false;
  const found = await stat(resolve(cwd, spec)).catch(() => null);
  return found !== null && (found.isDirectory() || (found.mode & 0o111) === 0);
}
