/** Control sockets: the server used by hosts and process supervisors, and the client that finds and calls a run's host. */
export { callControl, callHost, clearDeadHost, type HostEntry, type HostReply, readHostFile, serveHost } from './host-file.ts';
export {
  type ControlAnswer,
  type ControlHandler,
  type ControlRequest,
  type ControlServer,
  ensurePrivateDirectory,
  REQUEST_BYTES_MAX,
  serveControl,
} from './server.ts';
