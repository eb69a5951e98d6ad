// Draco and Drasi check the rights of their callers themselves. Through the console, the caller is the console.
import { call, CallError, codeOf, connection, reason } from "../rpc.js";

/**
 * Adds to a refusal who was refused and what to do.
 * @param {unknown} error @param {string} service its registered name @returns {unknown}
 */
export function explained(error, service) {
  if (connection.direct || !["unauthenticated", "permission_denied"].includes(codeOf(error))) return error;
  return new CallError("permission_denied", `${service} does not accept the console as an operator. It said: ${reason(error)}.\n` +
    `Add the name in the console's certificate to service.network.operators of ${service}, or use the page on its own HTTP port with a token.`);
}

/** @param {string} service @param {string} method @param {object} request @returns {Promise<any>} */
export function callAsOperator(service, method, request) {
  return call(service, method, request).catch((error) => {
    throw explained(error, service);
  });
}
