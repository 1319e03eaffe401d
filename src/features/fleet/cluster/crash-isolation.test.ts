import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { CrashIsolation } from './crash-isolation.ts';

function node() {
  const isolation = new CrashIsolation();
  const started = [];
  const stopped = [];
  const run = (name, { isBlamed } = {}) => {
    const end = Promise.withResolvers();
    const cleared = Promise.withResolvers();
    const controller = new AbortController();
    const handler = {
      signal: controller.signal,
      suspect: isBlamed === undefined ? undefined : { isBlamed, cleared: cleared.promise },
      stopTimeLimit: () => stopped.push(name),
      start: () => (started.push(name), end.promise),
    };
    const result = isolation.run(handler, { isolate: (task) => task() });
    return {
      result,
      end: end.resolve,
      clear: cleared.resolve,
      abort: () => controller.abort(new Error('aborted')),
    };
  };
  return { run, started, stopped };
}

it('runs a blamed suspect after the running handlers, and holds back new ones until it stores a step', async () => {
  const { run, started, stopped } = node();
  const earlier = run('earlier');
  const suspect = run('suspect', { isBlamed: true });
  run('fresh');
  await nextTurn();
  expect(started).toEqual(['earlier']);
  expect(stopped).toEqual(['suspect', 'fresh']);

  earlier.end();
  await vi.waitFor(() => expect(started).toEqual(['earlier', 'suspect']));
  suspect.clear();
  await vi.waitFor(() => expect(started).toEqual(['earlier', 'suspect', 'fresh']));
});

it('runs two blamed suspects one after the other', async () => {
  const { run, started } = node();
  const first = run('first', { isBlamed: true });
  run('second', { isBlamed: true });
  await nextTurn();
  expect(started).toEqual(['first']);

  first.end('done');
  expect(await first.result).toBe('done');
  await vi.waitFor(() => expect(started).toEqual(['first', 'second']));
});

it('holds nothing back for a suspect that no crash has counted against', async () => {
  const { run, started } = node();
  run('earlier');
  run('suspect', { isBlamed: false });
  run('fresh');
  await nextTurn();
  expect(started).toEqual(['earlier', 'suspect', 'fresh']);
});

it('lets the others start when a waiting suspect is aborted', async () => {
  const { run, started } = node();
  run('earlier');
  const suspect = run('suspect', { isBlamed: true });
  run('fresh');
  suspect.abort();
  await expect(suspect.result).rejects.toThrow('aborted');
  await vi.waitFor(() => expect(started).toEqual(['earlier', 'fresh']));
});
