/**
 * The process of one planner instance. It passes each request of its parent on to the service,
 * whose address is its argument, and replies with the service's state.
 */
async function forward(path: string): Promise<void> {
  const answer = await fetch(`${process.argv[2]}${path}`, {
    method: path === '/state' ? 'GET' : 'POST',
  });
  process.send!(await answer.text());
}

process.on('message', (path: string) => void forward(path));
process.on('disconnect', () => process.exit());
process.send!('ready');
