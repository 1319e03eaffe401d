/**
 * A concurrency limiter that, like the package p-limit, also watches each task in order to start
 * the next.
 */
export function limiter(slots) {
  const waiting = [];
  const release = () => (waiting.length > 0 ? waiting.shift()() : void (slots += 1));
  return async (task) => {
    if (slots > 0) slots -= 1;
    else await new Promise((start) => waiting.push(start));
    const running = task();
    running.then(release, release);
    return await running;
  };
}
