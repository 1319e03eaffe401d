/**
 * The agent that Skein starts, with the URL of the benchmark's server and the prompt as its
 * arguments. The sandbox lets it write only to its checkout, so the server does the work and keeps
 * the records.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import type { AgentCall } from './session.ts';

const [url = '', prompt = ''] = process.argv.slice(2);
const task = JSON.parse(readFileSync(process.env.SKEIN_TASK_FILE ?? '', 'utf8')) as { id: string };
const call: AgentCall = { task: task.id, checkout: process.cwd(), prompt };

// `fetch` would give up after five minutes.
const [response] = (await once(
  request(url, { method: 'POST' }).end(JSON.stringify(call)),
  'response',
)) as [IncomingMessage];
process.stdout.write(await text(response));
process.exitCode = response.statusCode === 200 ? 0 : 1;
