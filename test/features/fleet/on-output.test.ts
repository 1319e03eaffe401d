import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { askCursor } from '../../../src/features/fleet/ask.ts';
import { newHome } from './running-fleets.ts';

const Order = defineContract('order', Type.Integer());
const Done = defineContract('done', Type.Integer());
const work = agent('work', { inputs: [Order], outputs: [Done], order: 'all' }, (n, ctx) =>
  ctx.emit(Done, n),
);

async function open(home, options) {
  const app = await fleet({ name: 'shop', agents: [work], ...options }).open({ home });
  onTestFinished(() => app.close());
  return app;
}

async function order(app, numbers) {
  for (const n of numbers) await app.send(Order, n);
  await app.settled();
}

function silenceWarnings() {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  return warn;
}

const collect = (seen) => (output) => void seen.push(output.message.data);

describe('onOutput', () => {
  it.each([
    ['throws', (handle) => handle],
    ['rejects', (handle) => async (output) => handle(output)],
  ])('gets an output again if it %s, and the later ones after it', async (_, wrap) => {
    silenceWarnings();
    const seen = [];
    let failures = 2;
    const onOutput = wrap((output) => {
      if (output.message.data === 2 && failures-- > 0) throw new Error('the mail server is down');
      collect(seen)(output);
    });
    await order(await open(newHome(), { onOutput, keepOutputs: 1 }), [1, 2, 3, 4]);
    await expect.poll(() => seen).toEqual([1, 2, 3, 4]);
  });

  it('gets what it failed on after a restart, and nothing twice after a close or a drain', async () => {
    const warn = silenceWarnings();
    const home = newHome();
    const seen = [];
    const broken = await open(home, {
      onOutput(output) {
        if (output.message.data > 1) throw new Error('a bug');
        collect(seen)(output);
      },
    });
    await order(broken, [1, 2, 3]);
    await broken.close();
    expect(warn.mock.calls.map(([text]) => text)).toEqual([
      expect.stringContaining('after output 1'),
    ]);

    const fixed = await open(home, { onOutput: collect(seen) });
    await order(fixed, [4]);
    await fixed.drain();
    const again = await open(home, { onOutput: collect(seen) });
    await order(again, [5]);
    expect(seen).toEqual([1, 2, 3, 4, 5]);
  });

  it.for([1, 3])(
    'gets output %i and the later ones after a kill while it handled that one',
    async (fatal, { annotate }) => {
      await annotate('starts a real process, which kills itself');
      const home = newHome();
      const program = join(import.meta.dirname, 'on-output-killed.ts');
      const killed = spawnSync(process.execPath, [program, home, String(fatal)], {
        encoding: 'utf8',
      });
      expect(killed.signal, killed.stderr).toBe('SIGKILL');

      const seen = [];
      await order(await open(home, { onOutput: collect(seen) }), [5]);
      await expect.poll(() => seen.at(-1)).toBe(5);
      // The outputs before it may repeat.
      expect(seen.filter((n) => n >= fatal)).toEqual([1, 2, 3, 4, 5].slice(fatal - 1));
    },
  );

  it('starts after the outputs from before it was added, and holds none once it is removed', async () => {
    const home = newHome();
    const seen = [];
    const without = await open(home, {});
    await order(without, [1]);
    await without.close();

    const added = await open(home, { onOutput: collect(seen) });
    await order(added, [2]);
    await expect(added.unsubscribe('skein-on-output')).rejects.toThrow('"onOutput"');
    await added.close();
    expect(seen).toEqual([2]);

    const removed = await open(home, {});
    await expect.poll(() => askCursor(removed.host, null)).toBeNull();
  });

  it('may wait for the fleet to close', async () => {
    const closed = Promise.withResolvers();
    const app = await open(newHome(), { onOutput: () => app.close().then(closed.resolve) });
    await app.send(Order, 1);
    await expect(closed.promise).resolves.toBeUndefined();
  });
});
