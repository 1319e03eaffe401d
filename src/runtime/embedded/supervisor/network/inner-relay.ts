/**
 * The source of the relay that runs inside a sandbox. It is passed to `node -e`, so that the
 * sandbox needs no file of this package. It prints `ready`, followed by the port of its HTTP proxy
 * if programs need one. `skein_routes` is set by `routes.ts`.
 */
import { COMMON_PORTS, REDIRECT_PORT } from './routes.ts';

// The title hides it from an agent's `pkill node`. It ignores signals, because a program that is
// being stopped may still have to save a refreshed login. A redirected connection comes from the
// address that it was meant for, because that is local. Its port is only in the kernel's table, in
// the row of the sending socket.
export const INNER_RELAY: string = String.raw`
const net = require('net'), fs = require('fs'), { once } = require('events');
const { directory, ports, nameServers, hasProxy, HEADER_BYTES } = JSON.parse(process.argv[1]);
const routes = process.env.skein_routes;
process.title = 'skein-relay';
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT']) process.on(signal, () => {});

const open = (name, header) => {
  const far = net.connect({ path: directory + '/' + name, allowHalfOpen: true });
  if (header !== undefined) far.write(header.padEnd(HEADER_BYTES));
  return far;
};
const listen = async (port, host, connect) => {
  const server = net.createServer({ allowHalfOpen: true, noDelay: true }, (near) => {
    const far = connect(near);
    near.on('error', () => far.destroy()).pipe(far).on('error', () => near.destroy()).pipe(near);
  });
  await once(server.listen(port, host), 'listening');
  return server.on('error', () => {}).address().port;
};
const direct = (near) => open('relay', 'tcp ' + near.localAddress + ' ' + near.localPort);
const redirected = (near) => {
  const { remoteAddress = '', remotePort = 0 } = near;
  const address = Buffer.from(remoteAddress.split('.').reverse()).toString('hex');
  const row = new RegExp(address + ':' + remotePort.toString(16).padStart(4, '0') + ' \\w*' + address + ':(\\w{4}) 0[145] ', 'i');
  let found;
  for (const table of ['/proc/net/tcp', '/proc/net/tcp6'].filter(fs.existsSync)) found ??= row.exec(fs.readFileSync(table, 'latin1'));
  return open('relay', 'tcp ' + remoteAddress + ' ' + parseInt(found?.[1], 16));
};
const answerQueries = async (address) => {
  const socket = require('dgram').createSocket('udp4', (query, sender) => {
    const far = open('relay', 'dns ' + address).on('error', () => {}).on('end', () => far.destroy());
    far.on('data', (answer) => socket.send(answer, sender.port, sender.address, () => {})).write(query);
  });
  await once(socket.bind(53, address), 'listening');
  await listen(53, address, direct);
};

const start = async () => {
  for (const port of new Set([...ports, ...(routes === 'common' ? ${JSON.stringify(COMMON_PORTS)} : [])])) await listen(port, '0.0.0.0', direct);
  for (const port of ports) await listen(port, '::1', direct).catch(() => {});
  for (const address of routes ? nameServers : []) await answerQueries(address);
  if (routes === 'all') await listen(${REDIRECT_PORT}, '127.0.0.1', redirected);
  return hasProxy && routes !== 'all' ? 'ready ' + (await listen(0, '127.0.0.1', () => open('proxy'))) : 'ready';
};
start().then(
  (text) => { fs.writeSync(1, text); fs.closeSync(1); fs.openSync('/dev/null', 'w'); },
  (error) => { fs.writeSync(1, error.message); process.exit(1); });`;
