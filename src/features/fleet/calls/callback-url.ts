/**
 * Wraps `ctx.callback` of a fleet's handlers, so that each callback also has the URL at which the
 * HTTP API completes it.
 */
import { SkeinError } from '../../../core/kernel/index.ts';
import { asFinal } from '../engine/failures.ts';
import type { AgentContext } from '../engine/index.ts';

export function callbackMethod(
  fleet: string,
  { callback }: AgentContext,
): AgentContext['callback'] {
  return async (options) => {
    const created = await callback(options);
    // `url` is a getter, so an application that serves the token on its own route does not need
    // `SKEIN_PUBLIC_URL`.
    return Object.defineProperty(created, 'url', {
      get: () => `${publicUrl()}/api/v1/fleets/${fleet}/callbacks/${created.token}`,
    });
  };
}

function publicUrl(): string {
  const given = process.env['SKEIN_PUBLIC_URL'] ?? '';
  if (/^https?:\/\//.test(given) && URL.canParse(given)) return given.replace(/\/+$/, '');
  const problem = given === '' ? 'is not set' : 'is not an http or https URL';
  const next =
    'set it to the address at which others reach the HTTP API, or run skein up --listen PORT';
  throw asFinal(
    new SkeinError(
      'needs-url',
      `the URL of a callback needs SKEIN_PUBLIC_URL, which ${problem}: ${next}`,
    ),
  );
}
