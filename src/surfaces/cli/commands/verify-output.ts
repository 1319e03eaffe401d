/** The files that `skein verify` reads, and the documents that it prints for others. */
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import type { EntryProofReport } from '../../../operations/ledger/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { usage } from '../../shared/flags.ts';
import { type ExitCode, fail, type Surface } from '../../shared/surface.ts';

/** The note itself is what somebody else keeps, so it stands alone on stdout. */
export function printCheckpoint(
  run: string,
  { sound, checkpoint }: { readonly sound: boolean; readonly checkpoint: string | null },
  json: boolean,
  surface: Surface,
): ExitCode {
  if (!sound || checkpoint === null) {
    const what = sound
      ? `${run === '--all' ? 'no ledger' : `no entry of run ${run}`} is signed yet`
      : `${run === '--all' ? 'a ledger' : `the ledger of run ${run}`} failed verification, so no checkpoint is printed`;
    return fail(surface, json, { kind: sound ? 'missing' : 'refused', what, details: [], next: `skein verify ${run}` });
  }
  surface.stdout.write(
    json && surface.stdout.isTTY ? `${JSON.stringify({ schema: 'skein.checkpoint.v1', run, checkpoint })}\n` : checkpoint,
  );
  return 0;
}

export async function printProof(
  run: string,
  entry: string,
  prove: (index: number) => Promise<Outcome<EntryProofReport>>,
  json: boolean,
  surface: Surface,
): Promise<ExitCode> {
  if (!/^\d{1,15}$/.test(entry))
    return fail(
      surface,
      json,
      usage(`--proof takes the number of a ledger entry, not "${entry}"`, `skein verify ${run} --proof 12`).problem,
    );
  const proven = await prove(Number(entry));
  if (!proven.ok) return fail(surface, json, proven.problem);
  // A document for somebody else: on a terminal too.
  surface.stdout.write(`${JSON.stringify({ schema: 'skein.proof.v1', ...proven.value }, null, 2)}\n`);
  return 0;
}

export async function textOf(surface: Surface, file: string | null): Promise<Outcome<string | null>> {
  if (file === null) return { ok: true, value: null };
  try {
    return { ok: true, value: await readFile(resolve(surface.cwd, file), 'utf8') };
  } catch (error) {
    const what = `${file} cannot be read: ${(error as Error).message}`;
    return { ok: false, problem: { kind: 'missing', what, details: [], next: 'check the path and its permissions' } };
  }
}
