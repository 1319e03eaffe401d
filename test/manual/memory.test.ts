/** The commands that encrypt a memory, as the reference describes them. */
import { expect, it } from 'vitest';
import { scratchProject } from './examples.ts';

const REKEY = `
export SKEIN_MEMORY_KEY='first passphrase'
skein memory learn 'the vault is in room 12' --home ../private
SKEIN_MEMORY_NEW_KEY='second passphrase' skein memory rekey --home ../private
`;

const RELAY = `
desktop=$(skein memory card --home ../desktop --json | node -p 'JSON.parse(fs.readFileSync(0)).card')
relay=$(skein memory card --home ../relay --json | node -p 'JSON.parse(fs.readFileSync(0)).card')
skein memory encrypt team --member "$desktop" --relay "$relay"
skein memory learn 'the launch is on 3 March' --scope team
skein memory sync ../relay
skein memory sync ../relay --home ../desktop
skein memory revoke "$desktop" --scope team    # it cannot read later writes
`;

async function succeeds(project, example) {
  const { code, stdout, stderr } = await project.run(example);
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

it('encrypts at rest and changes the passphrase', async () => {
  const project = scratchProject();
  await succeeds(project, REKEY);
  const recall = (key) =>
    project.run('skein memory recall vault --home ../private', { env: { SKEIN_MEMORY_KEY: key } });
  expect((await recall('second passphrase')).stdout).toContain('room 12');
  expect((await recall('first passphrase')).code).not.toBe(0);
  expect((await recall('')).stdout).toContain('is encrypted: set SKEIN_MEMORY_KEY');
});

it('passes an encrypted scope through a relay that cannot read it', async () => {
  const project = scratchProject({ git: true });
  const [, scope] = /"scope": "(collective\/team~\w+)"/.exec(await succeeds(project, RELAY));
  expect(await succeeds(project, 'skein memory recall launch --home ../desktop')).toContain(
    '3 March',
  );
  const { scopes } = JSON.parse(await succeeds(project, 'skein memory scopes --home ../relay'));
  expect(scopes).toContainEqual(
    expect.objectContaining({ name: scope, sealed: true, readable: false }),
  );
});
