import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ClosedError, StorageError } from '../../../src/core/kernel/index.ts';
import { findReplyFailure } from '../../../src/features/runs/delivery/reply-to-task.ts';
import { callHost, serveHost } from '../../../src/runtime/embedded/control/host-file.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

async function failureOf(handler) {
  const directory = temporaryDirectory('reply');
  const hostFile = join(directory, 'host.json');
  const server = await serveHost(hostFile, handler, join(directory, 's'));
  onTestFinished(() => server.close());
  return findReplyFailure(await callHost(hostFile, { verb: 'reply' }, 10_000));
}

it('tries a reply again if the run has closed', async () => {
  expect(await failureOf(() => Promise.reject(new ClosedError('ended')))).toBeNull();
});

it('tries a reply again if a run of 0.7.0 has closed', async () => {
  expect(await failureOf(() => ({ ok: false, detail: 'host/run/1 is closed' }))).toBeNull();
});

it('reports any other failure of a reply, whatever its text says', async () => {
  const error = new StorageError('the file is closed');
  expect(await failureOf(() => Promise.reject(error))).toBe('the file is closed');
});
