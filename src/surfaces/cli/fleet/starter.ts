/**
 * `skein init --fleet` and `--shards`: writes a project with a fleet that needs no API key, no git
 * and no other package.
 */
import { join } from 'node:path';
import type { Parsed } from '../../shared/flags.ts';
import type { InitDocument } from '../../shared/schema.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../shared/surface.ts';
import { writeGitignore } from '../gitignore.ts';
import { SHARDS_STARTER } from './shards-starter.ts';
import { writeProject } from './starter-project.ts';

interface FleetStarter {
  readonly flag: string;
  /** The content of `fleet.ts`. */
  readonly text: string;
  /** A command for the running fleet. */
  readonly tryIt: string;
}

const STARTER = `import { agent, defineContract, fleet, Type } from 'skein/fleet';

// A contract names a message and gives its schema. Zod, Valibot and ArkType schemas work too.
const schema = Type.Object({ user: Type.Optional(Type.String()), question: Type.String({ minLength: 1, maxLength: 4096 }) });
const Ask = defineContract('ask', schema, {
  user: 'user', // each user has their own memory, ids and idempotency keys
  orderingKey: 'user', // and their questions are answered in order
  stableKeys: true, // a message that is sent again with its id or key gives its steps the same idempotency keys
  result: Type.Object({ answer: Type.String(), remembered: Type.Array(Type.String()) }),
});

// Replace this with a call to your model.
async function askModel(question: string, notes: string[]): Promise<string> {
  return \`You asked "\${question}". Related notes: \${notes.length}.\`;
}

// These attempts outlast an outage of a minute.
const retries = { maxAttempts: 8, backoff: { initialMs: 1000, maxMs: 60_000 } };

const assistant = agent('assistant', { offers: [Ask] }, async ({ question }, ctx) => {
  const remembered = (await ctx.recall(question)).map((memory) => memory.text);
  // The result of a step is stored: a retry or a restart does not run it again.
  const answer = await ctx.step('ask-model', () => askModel(question, remembered), retries);
  ctx.learn(\`The user asked: \${question}\`);
  return { answer, remembered };
});

export default fleet({
  name: 'app',
  agents: [assistant],
  retention: { maxAgeMs: 30 * 24 * 3_600_000 }, // deletes the history after 30 days; state and memories stay
});
`;

const ASSISTANT_STARTER: FleetStarter = {
  flag: '--fleet',
  text: STARTER,
  tryIt: `skein send ask '{"user":"ada","question":"What is a fleet?"}' --wait`,
};

const THREE_SHARDS: FleetStarter = {
  flag: '--shards',
  text: SHARDS_STARTER,
  tryIt: "skein send probe '{}' --wait && skein shards",
};

export async function writeStarter(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const { flag, text, tryIt } = flags.on('shards') ? THREE_SHARDS : ASSISTANT_STARTER;
  const json = wantsJson(surface, flags.on('json'));
  const path = join(surface.cwd, 'fleet.ts');
  const document: InitDocument = {
    schema: 'skein.init.v1',
    path,
    written: !flags.on('print'),
    text,
  };
  if (flags.on('print')) {
    if (flags.on('json')) emit(surface, true, document, () => []);
    else surface.stdout.write(text);
    return 0;
  }
  const { written, install } = await writeProject(surface.cwd, {
    files: new Map([['fleet.ts', text]]),
    packages: [],
    start: 'skein up',
    whenOccupied: `skein init ${flag} --print shows the starter`,
  });
  const names = [...written, ...writeGitignore(surface, json)];
  emit(surface, json, document, () => [
    `wrote ${names.join(', ')}`,
    '',
    'Start it:             skein up --watch',
    `In another terminal:  ${tryIt}`,
    ...(install === null ? [] : ['', `To import Skein in your other programs: ${install}`]),
  ]);
  return 0;
}
