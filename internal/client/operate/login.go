package operate

// LoginSetting is the name under which a node shows its first listener that takes logins, as PROTOCOLS://HOST:PORT.
// The value is empty if there is none.
const LoginSetting = "kafka.login_listener"
