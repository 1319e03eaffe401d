/** A repository whose scripted agents hold, ask, fail or finish, depending on the task's title. */
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { FIX, manifest, project, REPRODUCTION } from './evidence/project.ts';
import { skeinInProcess } from './process.ts';
import { git } from './repositories.ts';

const REQUIREMENTS = manifest({
  command: 'node --test blank.test.js',
  requirements: [
    { text: 'An empty field is 0', tests: ['empty'] },
    { text: 'A field of spaces is 0', tests: ['spaces'] },
    { text: 'The README says so', untestable: 'it is prose' },
  ],
});
const AGENT = `case "$SKEIN_PROMPT" in
'Write a reproduction'*)
${REPRODUCTION}${REQUIREMENTS}exit;;
*'Use MIT'*) echo MIT > LICENSE; exit;;
*'and lock it'*) echo 'Fields are trimmed.' >> README.md; seq -f locked-%g 30 > flake.lock; exit;;
*'Call it field'*) echo 'Fields are trimmed.' >> README.md; exit;;
esac
case "$SKEIN_TASK" in
*blank*)
${FIX}echo "A blank field is 0 ($1)." >> README.md; echo 'I added a guard for blank fields.';;
*CI*) echo "test: { script: $1 }" > .gitlab-ci.yml;;
*licence*) echo 'Which licence should I use?';;
*Break*) echo "throw new Error('$(printf 'very %.0s' $(seq 20))broken');" >> parse.js;;
*dependency*) echo '{"type":"module","scripts":{"test":"node --test"},"optionalDependencies":{}}' > package.json;;
*second*) cp first.txt second.txt;;
*first*) echo 1 > first.txt;;
*) printf '%s\\n' "$SKEIN_TASK" > "note-$(printf %s "$SKEIN_TASK" | cksum | cut -d' ' -f1).md"; printf '%s\\n' "$SKEIN_TASK";;
esac`;

export function dailyProject(agentSettings = {}) {
  const top = project({ 'README.md': '# Parse\n' });
  const script = join(dirname(top), 'agent.sh');
  writeFileSync(script, AGENT);
  const agents = Object.fromEntries(
    ['one', 'two'].map((name) => [name, { command: `sh ${script} ${name}`, ...agentSettings }]),
  );
  writeFileSync(join(top, 'skein.yaml'), JSON.stringify({ agents }));
  git(top, 'config', 'user.name', 'Dev');
  git(top, 'config', 'user.email', 'dev@example.invalid');
  git(top, 'add', '-A');
  git(top, 'commit', '-q', '-m', 'Name the agents');
  const json = async (...args) => (await skeinInProcess(top, args)).document;
  const options = ['--agent=one', '--no-sandbox', '--max-attempts=1'];
  return {
    top,
    json,
    /** The exit code, and what a terminal would show. */
    text: async (...args) => {
      const { code, out, err } = await skeinInProcess(top, args, { SKEIN_OUTPUT: 'text' });
      return { code, text: (out + err).replaceAll(/\s+/g, ' ') };
    },
    give: (...titles) =>
      json('run', ...titles.flatMap((title) => ['-m', title]), ...options, '--evidence=off'),
    run: (...args) => json('run', ...args, ...options),
    /** Writes a task list outside the repository, and returns its path. */
    list: (...titles) => {
      const path = join(dirname(top), 'list.md');
      writeFileSync(path, titles.map((title) => `- [ ] ${title}\n`).join(''));
      return path;
    },
    waiting: async () => (await json('status')).inbox.map(({ kind, task }) => `${kind} ${task}`),
  };
}
