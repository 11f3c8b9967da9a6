// The pages of ACLs and of SCRAM users.

import { call } from "./api.js";
import { h } from "./dom.js";
import { visible } from "./format.js";
import { askFirst, dialog, done, filters, input, search, select } from "./forms.js";
import { numeric } from "./route.js";
import { button, empty, heading, live, numberColumn, pager, state, table, tabs, writeButton, writeHint } from "./widgets.js";

const TABS = { acls: "ACLs", users: "Users" };
const CLUSTER_NAME = "kafka-cluster";
const MECHANISMS = ["SCRAM-SHA-256", "SCRAM-SHA-512"];

function listPage({ signal, query }, name, add, columns, ifEmpty) {
  const none = query.search ? empty("Nothing matches", "Change or clear the filter.") : ifEmpty;
  async function load() {
    const found = await call(name, { search: query.search, page: numeric(query.page) });
    add.hidden = Boolean(found.authorizer_advice);
    return found;
  }
  const render = (found) => found.authorizer_advice
    ? empty("This cluster has no authorizer, and so no ACLs", found.authorizer_advice)
    : [table(columns, found.rows, none), pager(found)];
  return [
    heading("Security", add),
    tabs("Security", TABS),
    filters(search(query.search, "Part of a name")),
    live(signal, load, render),
  ];
}

export function aclsPage(page) {
  const columns = [
    ["Principal", (each) => each.principal, "wrap"],
    ["Permission", (each) => state(each.permission)],
    ["Operation", (each) => each.operation],
    ["Resource", (each) => each.resource_type],
    ["Name", (each) => each.resource_name, "mono wrap"],
    ["Pattern", (each) => each.pattern_type],
    ["Host", (each) => each.host, "mono"],
    ["Actions", (each) => button("Remove", () => removeAcl(each), { "aria-label": `Remove ${aclWords(each).join("")}` }), "number writes"],
  ];
  const add = writeButton("Add ACL", () => addAcl(page.about.choices), { class: "primary", hidden: true });
  return listPage(page, "acls", add, columns, empty("There are no ACLs", writeHint("Add one here, or with kbroker acls.")));
}

const aclWords = (acl, name = String) => [
  `${acl.permission} `, name(acl.principal), ` to ${acl.operation} ${acl.resource_type} `, name(acl.resource_name),
  ` (${acl.pattern_type}, host `, name(acl.host), ")",
];

function addAcl(choices) {
  const fields = h("div", { class: "columns" },
    input("Principal", "principal", { placeholder: "User:alice", required: true }),
    input("Host", "host", { value: "*", required: true }),
    select("Permission", "permission", choices.permission, "allow"),
    select("Operation", "operation", choices.operation, "read"),
    select("Resource", "resource_type", choices.resource_type),
    select("Pattern", "pattern_type", choices.pattern_type),
    input("Name", "resource_name", { placeholder: "* for all", required: true }));
  async function action(acl) {
    const { is_new } = await call("acls.add", { acl });
    if (!is_new) throw new Error("Nothing has changed: this ACL exists already.");
    done("Added the ACL.");
  }
  const form = dialog("Add ACL", fields, { verb: "Add", action });
  const { resource_type: resource, pattern_type: pattern, resource_name: name } = form.elements;
  let typed = "";
  form.addEventListener("change", () => {
    const isCluster = resource.value === "cluster"; // there is only one, and its name is fixed
    if (!name.disabled) typed = name.value;
    name.value = isCluster ? CLUSTER_NAME : typed;
    if (isCluster) pattern.value = "literal";
    name.disabled = pattern.disabled = isCluster;
    name.placeholder = pattern.value === "literal" ? "* for all" : "The beginning of the names";
  });
}

function removeAcl(acl) {
  askFirst("Remove this ACL?", h("div", {}, aclWords(acl, visible)), "Remove", async () => {
    await call("acls.remove", { acl });
    done("Removed the ACL.");
  });
}

export function usersPage(page) {
  const columns = [
    ["User", (each) => each.user, "wrap"],
    ["Mechanism", (each) => each.mechanism, "double"],
    numberColumn("Iterations", "iterations"),
    ["Actions", (each) => [
      button("Set password", () => setUser(each), { "aria-label": `Set the ${each.mechanism} password of ${each.user}` }),
      button("Delete", () => deleteUser(each), { "aria-label": `Delete ${each.mechanism} of ${each.user}`, class: "danger" }),
    ], "number writes"],
  ];
  const none = empty("There are no SCRAM users", "Users of PLAIN, OAuth and client certificates are not stored in Kafka.");
  return listPage(page, "users", writeButton("Add user", () => setUser({}), { class: "primary" }), columns, none);
}

function setUser({ user, mechanism }) {
  const fields = [
    input("User", "user", { value: user, required: true }),
    select("Mechanism", "mechanism", MECHANISMS, mechanism),
    input("Password", "password", { type: "password", autocomplete: "new-password", required: true }),
  ];
  async function save(values, replace) {
    const { existing } = await call("users.set", { ...values, replace });
    if (!existing) return done(`Set the password of ${values.user}.`);
    const [verb, title, effect] = existing.includes(values.mechanism)
      ? ["Replace", "Replace the password of", `The old password will no longer work with ${values.mechanism}.`]
      : ["Add", "Add a second password for", `The password for ${existing.join(", ")} will still work.`];
    askFirst(`${title} ${values.user}?`, `This user exists already. ${effect}`, verb, () => save(values, true));
  }
  const action = (values) => save(values, values.user === user && values.mechanism === mechanism);
  dialog(user ? "Set password" : "Add user", fields, { verb: "Save", action });
}

function deleteUser({ user, mechanism }) {
  askFirst(`Delete ${user}?`, `The user can no longer log in with ${mechanism}.`, "Delete", async () => {
    await call("users.delete", { user, mechanism });
    done(`Deleted the ${mechanism} credential of ${user}.`);
  });
}
