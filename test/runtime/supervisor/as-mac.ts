/**
 * The start of a script in which Skein takes the machine for a Mac. Its `netstat` lists no socket.
 */
export const AS_MAC = `Object.defineProperty(process, 'platform', { value: 'darwin' });
  const childProcess = (await import('node:child_process')).default;
  const { promisify } = await import('node:util');
  const { execFile } = childProcess;
  const run = async (file, ...rest) => (file === '/usr/sbin/netstat' ? { stdout: '' } : promisify(execFile)(file, ...rest));
  childProcess.execFile = Object.assign((...args) => execFile(...args), { [promisify.custom]: run });
  (await import('node:module')).syncBuiltinESMExports();`;
