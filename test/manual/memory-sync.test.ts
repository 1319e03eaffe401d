/** The commands of docs/reference/memory.md#sync, between two directories. */
import { expect, it } from 'vitest';
import { scratchProject } from './examples.ts';

const SYNC = `
skein memory learn 'the build needs node 24' --home laptop
skein memory sync laptop --home desktop --pair    # creates the replica in desktop
skein memory recall node --home desktop
`;

async function succeeds(project, example) {
  const { code, stdout, stderr } = await project.run(example);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

it('the commands create a memory replica and sync it while a program has the other replica open', async () => {
  const project = scratchProject({
    files: {
      'hold.ts': `import { openMemory } from 'skein';
        const memory = await openMemory({ home: 'laptop' });
        await memory.learn({ text: 'learned by the program' });
        console.log('open');
        setInterval(() => {}, 1000);`,
    },
  });
  const printed = await succeeds(project, SYNC);
  expect(printed).toMatch(/skein\.memory-recalled\.v1[^]*the build needs node 24/);
  const program = project.start('exec node hold.ts');
  await program.waitFor(/open/);
  const { scopes } = JSON.parse(
    await succeeds(project, "skein memory sync 'skein memory serve --home laptop' --home desktop"),
  );
  expect(scopes).toMatchObject([{ outcome: 'clean', received: 1 }]);
  const metrics = await succeeds(project, 'skein metrics --home laptop');
  expect(metrics).toMatch(/^skein_memory_syncs_total\{host=".+"\} [1-9]/m);
  expect(metrics).toMatch(/^skein_memory_sync_health\{host=".+"\} 0$/m);
  await program.stop();
});
