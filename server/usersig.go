package server

import (
	"errors"

	"tally/internal/access/identity"
)

// validateUserSig returns an error if the UserSig settings are incomplete or the key is unusable.
func (c *Config) validateUserSig() error {
	if (c.UserSigKeyFile == "") != (c.SDKAppID == 0) {
		return errors.New("usersig-key-file and sdkappid belong together; set both or neither")
	}
	if c.UserSigKeyFile != "" && len(c.UserSigAdmins) == 0 {
		return errors.New("usersig-admins is empty, so nobody could call the server API; name at least one user")
	}
	if c.UserSigUsers && c.UserRulesFile == "" {
		return errors.New(`without rules, the users of usersig-users may do nothing; set user-rules-file, with rules such as: - {groups: ["@TGS#*"], may: [read, watch]}`)
	}
	_, err := c.userSigVerifier()
	return err
}

// userSigVerifier returns the verifier for clients of the API compatible with Tencent Cloud Chat,
// or nil if that is not configured.
func (c *Config) userSigVerifier() (*identity.UserSigVerifier, error) {
	if c.UserSigUsers && (c.UserSigKeyFile == "" || c.SDKAppID == 0) {
		return nil, errors.New("usersig-users needs the application's key and ID; set usersig-key-file and sdkappid")
	}
	if c.UserSigKeyFile == "" {
		return nil, nil
	}
	key, err := readSecrets("UserSig key", c.UserSigKeyFile, c.UserSigSecondKeyFile)
	if err != nil {
		return nil, err
	}
	revoked, err := c.readRevocations()
	if err != nil {
		return nil, err
	}
	return identity.NewUserSigVerifier(identity.UserSigConfig{Key: key, AppID: c.SDKAppID, Admins: c.UserSigAdmins, Revoked: revoked, Now: c.Clock})
}
