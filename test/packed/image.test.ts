/** Runs a fleet and a coding task in the image of deploy/Dockerfile. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { freePort } from '../runtime/nats/server.ts';
import { buildImage, canBuildImage } from './image.ts';

const SECRETS = ['server.pem', 'skein.dump', 'project.backup', 'ci.token', '.env'];

const FLEET = (port: number, command: string) => `set -e
${command.replace('0.0.0.0:9464', `127.0.0.1:${port}`)} > /tmp/log 2>&1 &
for _ in $(seq 600); do ! grep -q '"event":"started"' /tmp/log || break; kill -0 $! || { cat /tmp/log >&2; exit 1; }; sleep 0.2; done
node -e "fetch('http://127.0.0.1:${port}/readyz').then(({ status }) => console.log('ready', status))"
skein send greet '{"name":"Ada"}' --wait
kill -TERM $!; wait $!
skein verify`;
const TASK = `set -e
git init -q /tmp/project; cd /tmp/project; unset SKEIN_HOME
git config user.name Test; git config user.email test@example.org
echo teh > word
printf '%s\\n' 'checks: [test -s word]' 'agents: { fixer: { command: "sed -i s/teh/the/ word" } }' > skein.yaml
git add .; git commit -qm 'Add a word'
skein run -m 'Correct the typo' --agent fixer --no-sandbox >&2; skein land >&2; cat word`;

it.skipIf(!canBuildImage)(
  'the image, built with buildah, runs a fleet and a coding task',
  async () => {
    const buildah = await buildImage({
      'fleet.ts': readFileSync(new URL('../../examples/hello/fleet.ts', import.meta.url), 'utf8'),
      ...Object.fromEntries(SECRETS.map((name) => [name, 'SECRET=1'])),
    });

    const container = await buildah('from', '--pull-never', 'localhost/desk');
    const { Entrypoint, Cmd } = JSON.parse(await buildah('inspect', container)).Docker.config;
    const shell = (script: string) =>
      buildah('run', '--isolation=chroot', container, '--', 'bash', '-c', script);
    const [user, ...files] = (await shell('id -u; ls -A')).split('\n');
    expect(user).toBe('1000');
    expect(files.filter((name) => SECRETS.includes(name))).toEqual([]);
    expect(await shell(FLEET(await freePort(), [...Entrypoint, ...Cmd].join(' ')))).toMatch(
      /ready 200.*Hello, Ada!/s,
    );
    expect(await shell(TASK)).toBe('the');
  },
  1_800_000,
);
