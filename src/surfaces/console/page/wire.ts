/** The way to the server: one stream of what is so now, and one request for each deed. The token stands behind the # of the address. */
import type { Answer, Now } from './data.ts';

const AGAIN_MS = 1000;
const TOKEN = 'skein-token';

/** Taken from the address once, so that it stays in no history. */
function token(): string {
  const given = new URLSearchParams(location.hash.slice(1)).get('k');
  if (given !== null) {
    sessionStorage.setItem(TOKEN, given);
    history.replaceState(null, '', location.pathname);
  }
  return sessionStorage.getItem(TOKEN) ?? '';
}
const headers = { authorization: `Bearer ${token()}`, 'content-type': 'application/json' };

/** Tells what is so until the page is closed. A hidden page asks for nothing: a browser has few lines to one address. */
export async function follow(run: () => string | null, tell: (now: Now | null, why: string) => void): Promise<never> {
  for (;;) {
    if (document.hidden) await new Promise((resolve) => document.addEventListener('visibilitychange', resolve, { once: true }));
    const stop = new AbortController();
    const asked = run();
    const look = (): void => {
      if (document.hidden || run() !== asked) stop.abort();
    };
    const timer = setInterval(look, 100);
    try {
      const response = await fetch(`/live${asked === null ? '' : `?run=${asked}`}`, { headers, signal: stop.signal });
      if (response.status === 401) tell(null, 'missing or invalid token: open the URL that skein console printed');
      else if (response.body !== null) {
        let rest = '';
        const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
        for (let part = await reader.read(); !part.done; part = await reader.read()) {
          const lines = (rest + part.value).split('\n');
          rest = lines.pop()!;
          const last = lines.at(-1);
          if (last !== undefined) tell(JSON.parse(last) as Now, '');
        }
      }
    } catch {
      // Aborted, or the server is gone: the next try says which.
    }
    clearInterval(timer);
    if (stop.signal.aborted) continue;
    tell(null, 'skein console has stopped or is unreachable');
    await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
  }
}

/** Does it, or with `plan` says what it would do. */
export async function act(args: readonly string[], plan = false): Promise<Answer> {
  const response = await fetch('/act', { method: 'POST', headers, body: JSON.stringify({ args, plan }) });
  if (!response.ok) return { ok: false, says: [`${response.status} ${response.statusText}`], next: '' };
  return (await response.json()) as Answer;
}
