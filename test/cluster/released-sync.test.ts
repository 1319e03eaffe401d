/** Syncs with a memory of the last release that has the same agent name, in both directions. */
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { filesHolding } from '../features/memory/erased-text.ts';
import { scratchProject } from '../manual/examples.ts';

const released = process.env.SKEIN_TEST_RELEASED;
const SIDES = { old: `node ${released} memory`, new: 'skein memory' };

describe.skipIf(released === undefined)(
  'with SKEIN_TEST_RELEASED, two memories of one login name',
  { timeout: 300_000 },
  () => {
    it.for([
      ['new', 'old'],
      ['old', 'new'],
    ])(
      'share only the universal scope until they pair, if the %s one asks',
      async ([asks, serves]) => {
        const project = scratchProject();
        const run = (side, args) => project.run(`${SIDES[side]} ${args} --home ${side}`);
        const has = (side, text) => filesHolding(join(project.directory, side), text).length > 0;
        const sync = async (flags) => {
          const server = `${SIDES[serves]} serve --home ${serves} ${flags[serves] ?? ''}`;
          const { code, stdout } = await run(asks, `sync '${server}' ${flags[asks] ?? ''}`);
          return { code, ...JSON.parse(stdout) };
        };
        for (const side of ['old', 'new']) {
          await run(side, `learn ${side}secret`);
          await run(side, `learn ${side}public --scope universal`);
        }

        expect(await sync({})).toMatchObject({
          code: 0,
          scopes: [{ scope: 'universal', outcome: 'merged' }],
        });
        expect((await sync({ [asks]: '--scope agent' })).code).not.toBe(0);
        expect(has('old', 'newsecret')).toBe(false);
        expect(has('new', 'oldsecret')).toBe(false);

        // After its upgrade, the old memory must not take the other for a paired replica.
        await project.run('cp -r old upgraded && cp -r new stranger');
        const oneSided = await project.run(
          "skein memory sync --pair --home stranger 'skein memory serve --home upgraded'",
        );
        expect(oneSided.stdout).toContain('not paired');
        expect(has('stranger', 'oldsecret')).toBe(false);

        expect(await sync({ new: '--pair' })).toMatchObject({ code: 0 });
        expect(has('old', 'newsecret')).toBe(true);
        expect(has('new', 'oldsecret')).toBe(true);
      },
    );
  },
);
