/** Opens a connection through a proxy with HTTP CONNECT (RFC 9110, section 9.3.6). */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { isIP, type Socket } from 'node:net';
import { type ProxyServer, socketAddress } from './variables.ts';

const TIMEOUT_MS = 30_000;

/**
 * Connects to the host of `url`. For HTTPS, it also completes the TLS handshake, with `tlsOptions`.
 */
export async function openTunnel(
  proxy: ProxyServer,
  url: URL,
  tlsOptions: object = {},
): Promise<Socket> {
  const { host, port } = socketAddress(url);
  const path = `${url.hostname}:${port}`;
  const request = process
    .getBuiltinModule(proxy.url.protocol === 'https:' ? 'node:https' : 'node:http')
    .request(proxy.url, {
      method: 'CONNECT',
      path,
      headers: { host: path, ...proxy.headers },
      // The default is the Host header, which names the target.
      servername: serverName(proxy.url),
      agent: false,
    });
  let secure: Socket | undefined;
  const timer = setTimeout(
    () => (secure ?? request).destroy(new Error(`no response within ${TIMEOUT_MS / 1000} s`)),
    TIMEOUT_MS,
  );
  try {
    const [response, socket] = (await once(request.end(), 'connect').catch(
      ({ code, message }: NodeJS.ErrnoException) => {
        throw Object.assign(
          new Error(`the proxy ${proxy.url.host} in ${proxy.variable} failed: ${message || code}`),
          { code },
        );
      },
    )) as [IncomingMessage, Socket];
    if (response.statusCode! >= 300) {
      socket.destroy();
      throw proxyRefusal(proxy, url, response.statusCode!);
    }
    if (url.protocol !== 'https:') return socket;
    secure = process
      .getBuiltinModule('node:tls')
      .connect({ servername: serverName(url), ...tlsOptions, host, socket });
    await once(secure, 'secureConnect').catch((error: NodeJS.ErrnoException) => {
      if (/SELF_SIGNED|UNABLE_TO_(?:GET_ISSUER|VERIFY)/.test(error.code ?? '')) {
        error.message +=
          "; if the proxy inspects TLS, set NODE_EXTRA_CA_CERTS to the file with its authority's certificate";
      }
      throw error;
    });
    return secure;
  } finally {
    clearTimeout(timer);
  }
}

export function proxyRefusal(proxy: ProxyServer, url: URL, status: number): Error {
  const remedy =
    status === 407
      ? `check the login in ${proxy.variable}`
      : 'to connect directly, add the host to NO_PROXY';
  return new Error(`the proxy ${proxy.url.host} answered ${status} for ${url.host}: ${remedy}`);
}

/** TLS allows no IP address as a server name. */
function serverName(url: URL): string {
  const { host } = socketAddress(url);
  return isIP(host) === 0 ? host : '';
}
