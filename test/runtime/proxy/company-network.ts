/**
 * Runs the command in its arguments beside a proxy, in a network that has only loopback, and prints
 * what happened as JSON. The proxy is on port 3128, and with TLS on 3129. It needs a login, and
 * leads every name to one server, on ports 80 and 443.
 */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import { connect } from 'node:net';
import { WebSocketServer } from 'ws';

const tls = { cert: readFileSync('cert.pem'), key: readFileSync('key.pem') };
const proxied = new Set<string>();
const served = new Set<string>();

function serve(request, response): void {
  const { pathname } = new URL(request.url, 'http://any');
  served.add(request.headers.host + pathname);
  const status = request.method === 'HEAD' ? 404 : 200; // the bucket is empty
  request
    .resume()
    .on('end', () => response.writeHead(pathname.startsWith('/api/') ? 401 : status).end());
}

function admit({ method, url, headers }): boolean {
  proxied.add(`${method} ${url.split('?')[0]}`);
  return headers['proxy-authorization'] === `Basic ${btoa('me:s@cret')}`;
}

const forward = (request, response) =>
  admit(request)
    ? serve(request, response)
    : response.writeHead(407, { 'proxy-authenticate': 'Basic realm="proxy"' }).end();
const servers = [http.createServer(serve).listen(80), https.createServer(tls, serve).listen(443)];
const proxies = [
  http.createServer(forward).listen(3128),
  https.createServer(tls, forward).listen(3129),
];
for (const server of servers) {
  new WebSocketServer({ server }).on('connection', (socket) => socket.send('hello'));
}
for (const proxy of proxies) {
  proxy.on('connect', (request, socket) => {
    socket.on('error', () => {});
    if (!admit(request)) return socket.end('HTTP/1.1 407 Login\r\n\r\n');
    socket.write('HTTP/1.1 200 OK\r\n\r\n');
    socket
      .pipe(connect(Number(request.url.split(':')[1]), '127.0.0.1').on('error', () => {}))
      .pipe(socket);
  });
}
await Promise.all([...servers, ...proxies].map((server) => once(server, 'listening')));

execFile(process.argv[2], process.argv.slice(3), { timeout: 50_000 }, (_error, stdout, stderr) => {
  console.log(JSON.stringify({ stdout, stderr, proxied: [...proxied], served: [...served] }));
  process.exit();
});
