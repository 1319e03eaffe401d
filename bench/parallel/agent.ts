/**
 * The agent that Skein starts, with the URL of the benchmark's server and the prompt as its arguments. The sandbox lets it write
 * only to its checkout, so the server keeps the record of its calls and says which shell line to run.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { AgentCall } from './agent-server.ts';

const [url = '', prompt = ''] = process.argv.slice(2);
const { SKEIN_TASK_FILE = '', PATH, HOME } = process.env;
const task = JSON.parse(readFileSync(SKEIN_TASK_FILE, 'utf8')) as { id: string };
const tree = execFileSync('git', ['rev-parse', 'HEAD^{tree}'], { encoding: 'utf8' }).trim();

const call: AgentCall = { feature: task.id, tree, prompt };
const response = await fetch(url, { method: 'POST', body: JSON.stringify(call) });
const { status } = spawnSync('sh', ['-c', await response.text()], {
  input: prompt,
  env: { PATH, HOME },
  stdio: ['pipe', 'inherit', 'inherit'],
});
process.exitCode = status ?? 1;
