/**
 * `npm run start:cost`: the prompt tokens that a model server processes for each of five tasks,
 * with and without the shared prefix. Arguments go to `skein run`:
 * `npm run start:cost -- --no-sandbox`.
 */
import { hasFullSandbox } from 'skein/runs';
import { CHARS_PER_TOKEN, createEstimator } from './estimate.ts';
import { hasLlamaServer, type LlamaServer, withLlamaServer } from './llama-server.ts';
import { writePicture } from './picture.ts';
import { type ChatRequest, recordRun, withoutSharing } from './record-run.ts';
import { FILES, scriptedTasks, withQuickCheck } from './workload.ts';

// The agents are the demo's own scripts, so they may run unconfined on a machine without the
// sandbox.
const sandboxFlags = (await hasFullSandbox()) ? [] : ['--no-sandbox'];
const TASKS = 5;
const FILE_STRIDE = 37; // spreads the tasks over the repository
const isMeasured = hasLlamaServer();

console.log(`What does a task cost? Skein's model agent does ${TASKS} tasks on the ${Object.keys(FILES).length} source files of the
npm package ai. The run, its prompts and its tools are real. The model's replies are scripted.

Running the tasks, and recording the agent's requests...`);

let draws = 0;
const tasks = scriptedTasks((limit) => (++draws * FILE_STRIDE) % limit, TASKS).map(withQuickCheck);
const attempts = await recordRun(tasks, {}, [...sandboxFlags, ...process.argv.slice(2)]);

console.log(
  isMeasured
    ? `Sending them through \`skein models serve\` to llama.cpp, which counts what it processes.
Its model is tiny and untrained: the counts depend on the tokenizer, not on the weights.`
    : `llama-server is not on the PATH, so the counts are computed: the text that differs from the
previous request, at ${CHARS_PER_TOKEN} characters a token. To measure them, install llama.cpp and run this
again (\`brew install llama.cpp\` or \`conda install -c conda-forge llama.cpp\`). It needs no model.`,
);

/** The processed tokens of each task, beginning with an empty cache. */
function countTasks(arrange: (request: ChatRequest) => ChatRequest): Promise<number[]> {
  const countOn = async (server: Pick<LlamaServer, 'count'>): Promise<number[]> => {
    const counts: number[] = [];
    for (const { requests } of attempts) {
      counts.push((await server.count(requests.map(arrange))).processed);
    }
    return counts;
  };
  return isMeasured ? withLlamaServer([], countOn) : countOn(createEstimator());
}

const shared = await countTasks((request) => request);
const unshared = await countTasks(withoutSharing);
const format = (tokens: number): string => Math.round(tokens).toLocaleString('en-US');
const mean = (counts: readonly number[]): number =>
  counts.reduce((sum, count) => sum + count) / counts.length;

console.log('\nPrompt tokens   shared prefix   no shared prefix');
for (const [i, { task }] of attempts.entries()) {
  console.log(
    `${task.padEnd(13)}${format(shared[i]!).padStart(16)}${format(unshared[i]!).padStart(19)}`,
  );
}

const picture = writePicture(
  `Prompt tokens ${isMeasured ? 'measured' : 'computed'} for each task`,
  attempts.map(({ task }, i) => ({ task, shared: shared[i]!, unshared: unshared[i]! })),
);

console.log(`
Notice that the first task costs the same either way: the server reads the repository map.
Skein puts the map before the task, so later tasks pay only for their own conversation. With
the same map after the task, each pays for it again. These tasks ran one at a time;
bench/docs/runs.md has 80 tasks, agents that take turns, evicted prefixes and retries.

${isMeasured ? 'Measured by llama.cpp' : 'Computed, not measured'}: ${format(mean(shared))} prompt tokens a task instead of ${format(mean(unshared))} (${format((100 * mean(shared)) / mean(unshared))} %).
Open the picture: ${picture}`);
