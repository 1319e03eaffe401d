/** The proxy support for the CLI's entry points, which must not load the rest of the platform. */
export { followProxyVariables } from '../runtime/embedded/proxy/clients.ts';
