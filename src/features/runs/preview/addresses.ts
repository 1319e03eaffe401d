/**
 * Translates between the two addresses of each of a preview's servers. The application knows it as
 * `localhost:8000`, which in the browser would be the developer's own server. The browser knows it
 * by the preview's host name and a free port.
 */
import { Transform } from 'node:stream';

/** The path of `pageScript` on each of a preview's ports. */
export const SCRIPT_PATH = '/.skein/preview.js';

/** The separators also occur escaped for JSON, and percent-encoded. */
const SLASHES = String.raw`(//|\\/\\/|%2F%2F)`;
const PORT = String.raw`(:|%3A)(\d{1,5})(?!\d)`;
const INNER_ADDRESS = new RegExp(
  String.raw`${SLASHES}(?:localhost|127\.0\.0\.1|0\.0\.0\.0|\[::1\])${PORT}`,
  'gi',
);
/** The end of a chunk that may be the start of an address. */
const UNFINISHED = /[\w/\\%.:[\]-]{1,100}$/;
const PROLOGUE = /^(?:\xEF\xBB\xBF)?(?:\s|<!--[^]*?-->|<\?[^>]*>)*(?:<!doctype[^>]*>)?/i;
const PROLOGUE_BYTES_MAX = 16_384;

export class Addresses {
  readonly hostname: string;
  /** The browser's port for each of the application's. */
  readonly ports: Map<number, number> = new Map();
  readonly #outerAddress: RegExp;

  constructor(hostname: string) {
    this.hostname = hostname;
    this.#outerAddress = new RegExp(
      SLASHES + hostname.replaceAll('.', String.raw`\.`) + PORT,
      'gi',
    );
  }

  /** The hosts, with their ports, under which the browser reaches the preview. */
  get hosts(): string[] {
    return [...this.ports.values()].map((port) => `${this.hostname}:${port}`);
  }

  readonly forBrowser = (text: string): string =>
    text.replaceAll(INNER_ADDRESS, (address, slashes: string, colon: string, port: string) => {
      const outer = this.ports.get(Number(port));
      return outer === undefined ? address : `${slashes}${this.hostname}${colon}${outer}`;
    });

  readonly forApplication = (text: string): string =>
    text.replaceAll(this.#outerAddress, (address, slashes: string, colon: string, port: string) => {
      const inner = [...this.ports].find(([, outer]) => outer === Number(port))?.[0];
      return inner === undefined ? address : `${slashes}localhost${colon}${inner}`;
    });

  /**
   * Translates a response's body as it streams. Bytes pass as Latin-1, which keeps every
   * ASCII-compatible encoding intact.
   */
  bodyForBrowser(): Transform {
    let held = '';
    const translate = (text: string): Buffer => Buffer.from(this.forBrowser(text), 'latin1');
    return new Transform({
      transform(chunk: Buffer, _encoding, done) {
        const text = held + chunk.toString('latin1');
        held = UNFINISHED.exec(text.slice(-100))?.[0] ?? '';
        // In a longer word, the cut must not divide an address.
        const cut = text.length - held.length;
        const divided = [...text.matchAll(INNER_ADDRESS)].find(
          (found) => found.index < cut && found.index + found[0].length >= cut,
        );
        held = text.slice(divided?.index ?? cut);
        done(null, translate(text.slice(0, text.length - held.length)));
      },
      flush: (done) => done(null, translate(held)),
    });
  }

  /**
   * Redirects the calls whose address the page computes, as in `http://${location.hostname}:8000`,
   * and so no text contains.
   */
  get pageScript(): string {
    return `{
  document.currentScript?.remove();
  const ports = ${JSON.stringify(Object.fromEntries(this.ports))};
  const hosts = ['localhost', '127.0.0.1', '0.0.0.0', '[::1]', location.hostname];
  const translate = (address) => {
    let url;
    try { url = new URL(address, document.baseURI); } catch { return address; }
    const isTranslated = url.hostname === location.hostname && Object.values(ports).includes(Number(url.port));
    if (isTranslated || !/^(?:http|ws):$/.test(url.protocol) || !hosts.includes(url.hostname) || !(url.port in ports)) return address;
    url.host = location.hostname + ':' + ports[url.port];
    return url.href;
  };
  const wrap = (owner, name, at = 0) => {
    const translated = (args) => args.map((value, index) => (index === at && !(value instanceof Request) ? translate(value) : value));
    if (owner[name]) owner[name] = new Proxy(owner[name], {
      apply: (target, self, args) => Reflect.apply(target, self, translated(args)),
      construct: (target, args, subclass) => Reflect.construct(target, translated(args), subclass),
    });
  };
  for (const name of ['fetch', 'Request', 'WebSocket', 'EventSource', 'open']) wrap(window, name);
  wrap(XMLHttpRequest.prototype, 'open', 1);
  wrap(Navigator.prototype, 'sendBeacon');
  window.navigation?.addEventListener('navigate', (event) => {
    const address = translate(event.destination.url);
    if (address === event.destination.url || !event.cancelable || event.formData) return;
    event.preventDefault();
    location.assign(address);
  });
}
`;
  }
}

/**
 * Makes an HTML document load the page script before its own. The tag follows the doctype, which
 * must stay first.
 */
export function addingPageScript(): Transform {
  let start: string | null = '';
  const withTag = (text: string): Buffer => {
    start = null;
    return Buffer.from(
      text.replace(PROLOGUE, `$&<script src="${SCRIPT_PATH}"></script>`),
      'latin1',
    );
  };
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      if (start === null) return done(null, chunk);
      start += chunk.toString('latin1');
      const isPastPrologue = /^(?:<[a-z]|[^<\xEF])/i.test(start.replace(PROLOGUE, ''));
      done(null, isPastPrologue || start.length > PROLOGUE_BYTES_MAX ? withTag(start) : undefined);
    },
    flush: (done) => done(null, start === null ? undefined : withTag(start)),
  });
}
