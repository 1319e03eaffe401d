/**
 * Control sockets: the server used by hosts and process supervisors, and the client that finds and
 * calls a run's host.
 */
export {
  callControl,
  callHost,
  clearDeadHost,
  type HostReply,
  readHostFile,
  serveHost,
} from './host-file.ts';
export {
  type ControlAnswer,
  type ControlRequest,
  type ControlServer,
  ensurePrivateDirectory,
  serveControl,
} from './server.ts';
