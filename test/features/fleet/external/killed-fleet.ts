/**
 * A fleet that starts one external program and waits to be killed. Arguments: `command` or
 * `worker`, the home, the program.
 */
import { agent, command, defineContract, fleet, Type, worker } from 'skein/fleet';

const [kind, home, ...argv] = process.argv.slice(2);
const Job = defineContract('test.intent.job.v1', Type.Object({}));
const slow = agent('slow', { inputs: [Job] }, (kind === 'command' ? command : worker)(argv));
const app = await fleet({ name: 'shop', agents: [slow] }).open({ home });
await app.send(Job, {});
await app.settled();
