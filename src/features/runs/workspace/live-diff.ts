/**
 * The diff of an attempt whose agent is still working. The run's own process computes it, because
 * only that process knows the secrets to mask. Other processes ask for it on the run's command
 * socket.
 */
import { existsSync } from 'node:fs';
import { errorMessage } from '../../../core/kernel/index.ts';
import { callHost } from '../../../runtime/embedded/control/host-file.ts';
import type { ControlAnswer } from '../../../runtime/embedded/control/server.ts';
import { direct } from '../../../runtime/embedded/exec.ts';
import type { Places } from '../../../runtime/embedded/places.ts';
import { progressOf } from '../core/lanes.ts';
import { grantedFiles } from './io/environment/granted-files.ts';
import { type Preview, previewChange } from './io/repository/preview.ts';
import type { RunView } from '../types.ts';

const TIMEOUT_MS = 20_000;

export interface LiveDiff extends Preview {
  /** Why there is no diff, or why it may lack something. */
  readonly note: string | null;
}

/**
 * The previews in progress by workspace. Concurrent requests share one, so that viewers cannot
 * overload the run.
 */
const pending = new Map<string, Promise<Preview>>();

const noDiff = (note: string): LiveDiff => ({ files: [], more: 0, note });

/** Asks the process of a live run for the diff of the given attempt. */
export async function requestLiveDiff(
  places: Places,
  run: string,
  task: string,
  attemptNumber: number,
): Promise<LiveDiff> {
  const reply = await callHost(
    places.hostFile(run),
    { verb: 'diff', task, fence: attemptNumber },
    TIMEOUT_MS + 5000,
  );
  if (reply.kind !== 'answer') {
    return noDiff(reply.kind === 'no-answer' ? reply.detail : `run ${run} is not running`);
  }
  return reply.answer.ok
    ? (reply.answer['diff'] as LiveDiff)
    : noDiff(`the diff cannot be read: ${reply.answer.detail}`);
}

/** Answers that request in the run's process. */
export async function answerLiveDiff(
  repository: string,
  { run, tasks }: RunView,
  { task: id, fence: attemptNumber }: Readonly<Record<string, unknown>>,
  mask: (text: string) => string,
): Promise<ControlAnswer> {
  const found = tasks.find(({ spec }) => spec.id === id);
  const task = found && progressOf(found, Number(attemptNumber));
  const attempt = task?.attempts.at(-1);
  const workspace = task?.state === 'working' || task?.state === 'taking' ? task.workspace : null;
  if (
    workspace === null ||
    attempt === undefined ||
    attempt.fence !== attemptNumber ||
    !existsSync(workspace)
  ) {
    return { ok: true, diff: noDiff('no agent is working on this attempt on this machine') };
  }
  try {
    const io = { exec: direct, signal: AbortSignal.timeout(TIMEOUT_MS) };
    const granted = await grantedFiles(repository, run.spec.access);
    const request = { repository, workspace, base: attempt.base, granted, mask };
    const preview =
      pending.get(workspace) ?? previewChange(io, request).finally(() => pending.delete(workspace));
    pending.set(workspace, preview);
    const isRemote = (run.spec.limits.agentsElsewhere ?? 0) > 0;
    const note = isRemote
      ? 'the edits of an agent on another machine appear only when it has finished'
      : null;
    return { ok: true, diff: { ...(await preview), note } };
  } catch (error) {
    return { ok: false, detail: mask(errorMessage(error)) };
  }
}
