"use strict";

class KBrokerError extends Error {
  /**
   * @param {string} message
   * @param {string} [kind]
   */
  constructor(message, kind) {
    super(message);
    this.name = new.target.name;
    this.kind = kind ?? new.target.name;
  }
}

class ControlError extends KBrokerError {}
class InvalidArgument extends ControlError {}
class WaitTimeout extends ControlError {}
class BrokerFailed extends KBrokerError {}
class CheckFailed extends KBrokerError {}
class HostFailed extends KBrokerError {}

const KINDS = [ControlError, InvalidArgument, WaitTimeout, BrokerFailed, CheckFailed, HostFailed];

/**
 * Build the error of a response. A later kbroker may have kinds without a class here.
 * @param {{kind: string, message: string}} error
 */
function errorFrom({ kind, message }) {
  const Kind = KINDS.find((each) => each.name === kind) ?? KBrokerError;
  return new Kind(message, kind);
}

module.exports = {
  KBrokerError,
  ControlError,
  InvalidArgument,
  WaitTimeout,
  BrokerFailed,
  CheckFailed,
  HostFailed,
  errorFrom,
};
