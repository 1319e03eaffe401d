/**
 * A program that has a memory open until its input ends. With `before` or `after`, it is killed
 * during the n-th request of another process: before the write, or after it is durable and before
 * it is answered.
 */
import { openMemory } from 'skein/memory';

const [home, moment, nth] = process.argv.slice(2);
const memory = await openMemory({ home, agent: 'agent:memory/program' });
const say = memory.say.bind(memory);
let requests = 0;
memory.say = async (...args) => {
  const isLast = ++requests === Number(nth);
  if (isLast && moment === 'before') process.kill(process.pid, 'SIGKILL');
  const answer = await say(...args);
  if (isLast && moment === 'after') process.kill(process.pid, 'SIGKILL');
  return answer;
};
process.stdout.write('open\n');
process.stdin.resume().on('end', () => void memory.close());
