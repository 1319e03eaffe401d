/** A member for Node, a page and a Web Worker. It logs the same lines as python-member.py. */
import { connectMember } from 'skein/member';

export async function join(runtime, options, write) {
  const log = (event, ctx, more = {}) =>
    write(
      JSON.stringify({
        event,
        time: Date.now(),
        member: ctx?.member,
        id: ctx?.idempotencyKey,
        ...more,
      }),
    );
  await connectMember({
    ...options,
    prepare: (_payload, ctx) => void log('prepare', ctx),
    commit: (_payload, _prepared, ctx) => log('commit', ctx),
    abort: (_payload, _prepared, ctx) => log('abort', ctx),
    answer: (_payload, ctx) => (log('answer', ctx), runtime),
    onError: ({ code, message }) => log('error', null, { code, message }),
  });
  log('joined');
}
