/**
 * Input and output of `skein verify`: reading checkpoint and key files, and printing checkpoints
 * and inclusion proofs for third parties.
 */
import { resolve } from 'node:path';
import { text as readBody } from 'node:stream/consumers';
import { readText } from '../../shared/text-file.ts';
import { StoreError } from '../../../core/ports/store.ts';
import type { LedgerReport } from '../../../features/runs/index.ts';
import type { Verification } from '../../../operations/index.ts';
import type { EntryProofReport } from '../../../operations/ledger/index.ts';
import { getObject, isObjectUrl, putObject } from '../../../operations/object-storage.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { ExitCode, Surface } from '../../shared/surface.ts';

/**
 * Whether the ledger's own entries are intact. Findings that a stored record or blob does not match
 * the ledger are ignored.
 */
export function isLedgerSound({ findings }: LedgerReport): boolean {
  return findings.every(({ problem }) => problem === 'record' || problem === 'blob');
}

/**
 * Prints the newest signed checkpoint, and uploads it if `--to` is given. It is meant to be saved
 * and compared later, so piped output is the bare checkpoint, never JSON. `keep` tells the ledgers
 * that it is saved.
 */
export async function printCheckpoint(
  verified: Verification,
  keep: (checkpoint: string) => Promise<void>,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  const [unreachable] = verified.of === 'cluster' ? verified.report.unreached : [];
  if (unreachable !== undefined) {
    throw new ProblemError({ kind: 'missing', what: unreachable.problem, next: 'skein doctor' });
  }
  const [run, sound] =
    'name' in verified
      ? [verified.name, isLedgerSound(verified.report)]
      : ['--all', verified.report.sound];
  const { checkpoint } = verified.report;
  if (!sound || checkpoint === null) {
    const what = sound
      ? `${run === '--all' ? 'no ledger' : `no entry of run ${run}`} is signed yet; a running host signs every 10 s`
      : `${run === '--all' ? 'a ledger' : `the ledger of run ${run}`} failed verification, so no checkpoint is printed`;
    throw new ProblemError({
      kind: sound ? 'missing' : 'refused',
      what,
      next: `skein verify ${run}`,
    });
  }
  // A reader without the right to write still gets the checkpoint.
  await keep(checkpoint).catch((error: unknown) => {
    if (!(error instanceof StoreError)) throw error;
    surface.stderr.write(
      `warning: the checkpoint was not recorded, so a retention may make it unverifiable: ${error.message}\n`,
    );
  });
  const url = flags.text('to');
  if (url !== null) await putObject(url, checkpoint);
  const json = flags.on('json') && surface.stdout.isTTY;
  surface.stdout.write(
    json ? `${JSON.stringify({ schema: 'skein.checkpoint.v1', run, checkpoint })}\n` : checkpoint,
  );
  return 0;
}

export async function printProof(
  ledger: string | null,
  entry: string,
  prove: (index: number) => Promise<EntryProofReport>,
  surface: Surface,
): Promise<ExitCode> {
  const example = `skein verify ${ledger === null ? '' : `${ledger} `}--proof 12`;
  if (!/^\d{1,15}$/.test(entry)) {
    throw new ProblemError({
      kind: 'usage',
      what: `--proof takes the number of a ledger entry, not "${entry}"`,
      next: example,
    });
  }
  // A proof is for a third party, so it is JSON even on a terminal.
  surface.stdout.write(
    `${JSON.stringify({ schema: 'skein.proof.v1', ...(await prove(Number(entry))) }, null, 2)}\n`,
  );
  return 0;
}

/** Reads a local file or an S3 object as text. Returns null if `file` is null. */
export async function readFileOrObject(
  surface: Surface,
  file: string | null,
): Promise<string | null> {
  if (file !== null && isObjectUrl(file)) return getObject(file, readBody);
  try {
    return file === null ? null : readText(resolve(surface.cwd, file));
  } catch (error) {
    throw new ProblemError({
      kind: 'missing',
      what: `${file} cannot be read: ${(error as Error).message}`,
      next: 'check the path and its permissions',
    });
  }
}
